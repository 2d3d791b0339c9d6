/** `raft sql migrate`, against a node with real SQLite processes. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { describe } from "node:test";
import { ExitCode } from "../../../../src/cli/errors/exit_codes.ts";
import { type Bench, test } from "./sql_bench.ts";

const START = { "1_start.sql": "CREATE TABLE n (a); INSERT INTO n VALUES (5);" };
const DOUBLE = "UPDATE n SET a = a * 2;\n";

/** Creates a new folder with these files. */
function folderOf(bench: Bench, files: Record<string, string | Uint8Array>): string {
  const folder = fs.mkdtempSync(join(bench.folder, "migrations-"));
  for (const [name, content] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(folder, name)), { recursive: true });
    fs.writeFileSync(join(folder, name), content);
  }
  return folder;
}

function testMigrate(
  title: string,
  body: (
    migrate: (files: Record<string, string | Uint8Array>, ...flags: string[]) => Promise<unknown>,
    bench: Bench,
  ) => Promise<void>,
): void {
  test(title, async (bench) => {
    await bench.sql("DROP TABLE t");
    // Returns the JSON result, or the exit code of a failure.
    await body(async (files, ...flags) => {
      const words = ["sql", "migrate", folderOf(bench, files), "--json", ...flags];
      const { exit, output } = await bench.run(words);
      return exit === 0 ? JSON.parse(output) : exit;
    }, bench);
  });
}

describe("raft sql migrate", () => {
  testMigrate("applies each file once, in the order of the numbers", async (migrate, bench) => {
    const files = {
      ...START,
      "2_double/migration.sql": `${DOUBLE} SELECT a FROM n;`,
      "10_it's.sql": "UPDATE n SET a = a + 1",
      "2_double/down.sql": "DROP TABLE n",
      "11_empty.sql": "-- Undo nothing",
      "meta/_journal.json": "{}",
      "migration_lock.toml": "",
    };
    const names = ["1_start", "2_double", "10_it's", "11_empty"];
    assert.deepEqual(await migrate(files, "--dry-run"), { pending: names });
    assert.equal(await bench.sql(".tables"), "");
    assert.deepEqual(await migrate(files), { applied: names });
    assert.deepEqual(await migrate(files), { applied: [] });
    assert.deepEqual(await migrate(START), { applied: [] }, "an older folder");
    assert.deepEqual(await migrate(files, "--dry-run"), { pending: [] });
    assert.equal(await bench.sql("SELECT a FROM n"), "11\n");
  });

  testMigrate("orders by the number alone, and accepts any name of a folder", async (migrate) => {
    const names = ["1_init", "1_1_fix", "1_10", "2_thumbs_down"];
    const files = Object.fromEntries(names.map((name) => [`${name}/migration.sql`, DOUBLE]));
    assert.deepEqual(await migrate(files, "--dry-run"), { pending: names });
  });

  testMigrate("prints nothing but the pending files with --quiet", async (_, bench) => {
    const folder = folderOf(bench, START);
    assert.equal(await bench.sql("migrate", folder, "-q", "--dry-run"), "1_start\n");
    assert.equal(await bench.sql("migrate", folder, "-q"), "");
  });

  testMigrate("records no failed file, so that it can be corrected", async (migrate, bench) => {
    assert.equal(await migrate({ ...START, "2.sql": `BEGIN; ${DOUBLE} COMMIT; SELEC` }), 2);
    assert.deepEqual(await migrate({ ...START, "2.sql": DOUBLE }), { applied: ["2"] });
    assert.equal(await bench.sql("SELECT a FROM n"), "10\n");
  });

  testMigrate(
    "applies a file once if the response to its commit is lost",
    async (migrate, bench) => {
      bench.lostWord = '"COMMIT"';
      assert.deepEqual(await migrate({ ...START, "2.sql": DOUBLE }), { applied: ["1_start", "2"] });
      assert.equal(await bench.sql("SELECT a FROM n"), "10\n");
    },
  );

  testMigrate("shares the files between deployments that run at once", async (migrate, bench) => {
    const files = { ...START, "2.sql": DOUBLE, "3.sql": DOUBLE };
    const results = await Promise.all([1, 2, 3].map(() => migrate(files)));
    const applied = results.flatMap((result) => (result as { applied: string[] }).applied);
    assert.deepEqual([applied.length, new Set(applied)], [3, new Set(["1_start", "2", "3"])]);
    assert.equal(await bench.sql("SELECT a FROM n"), "20\n");
  });

  testMigrate("receives no more for each file after a long history", async (migrate, bench) => {
    const files: Record<string, string> = { ...START };
    const bytesForNext = async (count: number): Promise<number> => {
      const names = Array.from({ length: count }, (_, at) => Object.keys(files).length + 1 + at);
      for (const name of names) files[`${name}.sql`] = "UPDATE n SET a = 1";
      bench.replyBytes = 0;
      assert.deepEqual(await migrate(files), { applied: names.map(String) });
      return bench.replyBytes / count;
    };
    await migrate(files);
    const [few, many] = [await bytesForNext(5), await bytesForNext(40)];
    assert.ok(many <= 1.25 * few, `the bytes for each file grew from ${few} to ${many}`);
  });

  testMigrate("stops after a file that removes its own record", async (migrate, bench) => {
    for (
      const removal of ["DELETE FROM _raft_migrations WHERE id = 2", "DROP TABLE _raft_migrations"]
    ) {
      assert.equal(
        await migrate({ ...START, "2.sql": removal, "3.sql": DOUBLE }),
        ExitCode.refused,
      );
      assert.equal(await bench.sql("SELECT a FROM n"), "5\n");
    }
  });

  testMigrate("refuses a changed file, and a new one out of order", async (migrate, bench) => {
    await migrate({ ...START, "3.sql": DOUBLE });
    const refused = [
      { ...START, "3.sql": `${DOUBLE} ${DOUBLE}`, "4.sql": DOUBLE },
      { ...START, "2.sql": DOUBLE, "3.sql": DOUBLE },
      { ...START, "3_renamed.sql": DOUBLE },
      { "3.sql": DOUBLE, "4.sql": DOUBLE },
    ];
    for (const files of refused) assert.equal(await migrate(files), ExitCode.refused);
    const fromWindows = `\ufeff${DOUBLE.replace("\n", "\r\n")}`;
    assert.deepEqual(await migrate({ ...START, "3.sql": fromWindows }), { applied: [] });
    assert.equal(await bench.sql("SELECT a FROM n"), "10\n");
  });

  testMigrate("needs a baseline for a database that has tables", async (migrate, bench) => {
    const files = { ...START, "2.sql": DOUBLE };
    assert.equal(await migrate(files, "--baseline", "1_start"), ExitCode.refused);
    await bench.sql(START["1_start.sql"]);
    await migrate(files, "--baseline", "1_start", "--dry-run");
    assert.equal(await migrate(files), ExitCode.refused);
    assert.equal(await migrate(files, "--baseline", "1"), ExitCode.usage);
    assert.deepEqual(await migrate(files, "--baseline", "1_start"), { recorded: ["1_start"] });
    assert.deepEqual(await migrate(files), { applied: ["2"] });
    assert.equal(await bench.sql("SELECT a FROM n"), "10\n");
  });

  testMigrate("applies nothing from a folder in another layout", async (migrate, bench) => {
    const others = [
      { "seed.sql": DOUBLE },
      { "V2__double.sql": DOUBLE },
      { "double/migration.sql": DOUBLE },
      { "2_double/up.sql": DOUBLE },
      { "2_double.ts": "" },
      { "1_start/migration.sql": DOUBLE },
      { "01_start copy.sql": START["1_start.sql"] },
      { "1_start.revert.sql": "DROP TABLE n" },
      { "2_double.down.sql": "DROP TABLE n" },
      { "2_start_down.sql": "DROP TABLE n" },
      { "2027-01-02_a.sql": DOUBLE, "2027_1_2_b.sql": DOUBLE },
      { "2_double/migration.sql": DOUBLE, "2_double/seed.sql": DOUBLE },
      ...["+goose Down", "migrate:down", "== DOWN ==", "@undo", "-- create above / drop below"].map(
        (mark) => ({
          "2.sql": `${DOUBLE}-- ${mark}\nDROP TABLE n`,
        }),
      ),
      { "2.sql": Uint8Array.of(0xe9) },
    ];
    for (const files of others) {
      assert.equal(await migrate({ ...START, ...files }), ExitCode.usage, Object.keys(files)[0]);
    }
    assert.equal(await migrate({ "README.md": "" }), ExitCode.usage);
    assert.equal(await migrate({ "1.sql": "CREATE TABLE n (a);\n.quit" }), ExitCode.usage);
    assert.equal(await bench.sql(".tables"), "");
  });

  testMigrate("does not check a dump that leaves foreign keys off", async (migrate) => {
    const dump = `PRAGMA foreign_keys = OFF; CREATE TABLE p (a PRIMARY KEY);
      CREATE TABLE c (a REFERENCES p); INSERT INTO c VALUES (1);`;
    assert.equal(
      await migrate({ "1.sql": `${dump} PRAGMA foreign_keys = ON` }),
      ExitCode.condition,
    );
    assert.deepEqual(await migrate({ "1.sql": dump }), { applied: ["1"] });
  });
});
