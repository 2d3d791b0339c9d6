/** Opens the data directories and restores the backups that releases 0.4.0 and later wrote. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { cpSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { Raft, type RaftOptions, restoreBackup, type RestoreBackupOptions } from "raft";
import { sqlStore } from "raft/sql";
import { SqliteFile, SqliteLog } from "../../examples/sqlite_storage/storage.ts";
import { sendCall } from "../../src/client/proposer.ts";
import { encodeOperatorCall } from "../../src/wire/messages/operator_call.ts";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { S3Mock } from "../server/backup/s3_mock.ts";
import { skip } from "../stores/sql/sqlite/child_kit.ts";
import { dumpKeys, dumpSql, parcelsWith, runSql } from "./stored_state.ts";

const FIXTURES = fileURLToPath(new URL("../testdata/formats", import.meta.url));
const RELEASES = [
  "0.4.0",
  "0.5.0",
  "0.6.0",
  "0.7.0",
  "0.8.0",
  "0.9.0",
  "0.10.0",
  "0.11.0",
  "0.12.0",
];

function releasesSince(first: string): string[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}

function expectedOf(name: string) {
  return JSON.parse(readFileSync(join(FIXTURES, `${name}.json`), "utf8"));
}

/** Keeps a node in the format of its fixture, in which it has the recorded hash. */
const OWN_FORMAT = { holdFormat: true, formatFloor: 1 };

/** Starts a node from a fixture. `without` names a folder to delete from the data directory. */
async function withNode(
  name: string,
  { without, restore, ...options }: {
    restore?: Partial<RestoreBackupOptions>;
    stateMachine?: ReturnType<typeof sqlStore>;
    holdFormat?: boolean;
    formatFloor?: number;
    pauseEffects?: boolean;
    openLog?: NonNullable<RaftOptions["openLog"]>;
    without?: string;
  },
  body: (raft: Raft) => Promise<void>,
): Promise<void> {
  using folder = temporaryFolder();
  const node = { nodeId: 1, dataPath: folder.path };
  const fixture = join(FIXTURES, name);
  if (name.endsWith("_backup")) await restoreBackup({ ...node, destination: fixture, ...restore });
  else cpSync(fixture, folder.path, { recursive: true });
  if (without !== undefined) rmSync(join(folder.path, without), { recursive: true });
  const raft = await Raft.start({
    ...node,
    clusterName: "fixture",
    listen: "127.0.0.1:0",
    formation: { kind: "existing" },
    ...options,
  });
  try {
    await raft.ready();
    await body(raft);
  } finally {
    await raft.stop();
  }
}

/** Appends the record with which a manual restore pauses all effects to the agenda of a state. */
function withRestorePause(state: string): string {
  return state.replace(/(?=\]\},"shared":\[\]\}$)/, ",6,null,null,null,null");
}

function resumeEffects(raft: Raft): Promise<unknown> {
  return raft.client[sendCall](
    encodeOperatorCall({ action: "resume_work", requestId: "resume" }),
    {},
  );
}

function testRelease(release: string): void {
  const pathOf = (name: string) => `release-${release}/${name}`;

  for (const name of ["key_value", "key_value_backup"]) {
    it(`has all keys and leases in ${name}`, () =>
      withNode(pathOf(name), {}, async (raft) => {
        assert.deepEqual(await dumpKeys(raft), expectedOf(pathOf(name)));
      }));
  }

  for (const name of ["typed", "typed_backup"]) {
    it(`has the same agenda and hash in ${name}`, () => {
      const { state, hash } = expectedOf(pathOf(name));
      const parcels = parcelsWith(() => assert.fail("the effects are paused"));
      const machine = parcels.create();
      // Without the pause, a new leader would mark the pending effects, which changes both.
      const options = { stateMachine: machine, ...OWN_FORMAT, pauseEffects: true };
      return withNode(pathOf(name), options, async (raft) => {
        await parcels.client(raft).receipts();
        const chunks = [...machine.canonicalState!()].map((one) => new TextDecoder().decode(one));
        const expected = name === "typed_backup" ? withRestorePause(state) : state;
        assert.deepEqual([chunks.join(""), machine.stateHash!()], [expected, hash]);
      });
    });
  }

  for (const name of ["typed", "typed_backup"]) {
    it(`has the state and timers in ${name}, and runs the pending effects with their ids`, () => {
      const { state, effects } = expectedOf(pathOf(name));
      // An outcome changes the state, so the effects wait until the state has been compared.
      let finishEffects: () => void;
      const compared = new Promise<void>((resolve) => finishEffects = resolve);
      const parcels = parcelsWith((_, effectId) => compared.then(() => effectId));
      const machine = parcels.create();
      return withNode(pathOf(name), { stateMachine: machine }, async (raft) => {
        const client = parcels.client(raft);
        const finished = await client.receipts();
        const chunks = [...machine.canonicalState!()].map((one) => new TextDecoder().decode(one));
        // From format 11 on, the leader marks the pending effects in the agenda.
        const withoutAgenda = (text: string) => text.split('{"state":{"agenda":')[0];
        assert.equal(withoutAgenda(chunks.join("")), withoutAgenda(state));

        if (name === "typed_backup") await resumeEffects(raft);
        finishEffects();
        const all = new Map([...finished, ...Object.entries(effects)]);
        while ((await client.receipts()).size < all.size) {
          await new Promise((resolve) => setTimeout(resolve, 5));
        }
        assert.deepEqual(await client.receipts(), all);
        assert.equal(await client.keep("pending 1"), true, "the timer can be cancelled by its key");
      });
    });
  }

  const hasKeysBesideSql = !["0.4.0", "0.5.0"].includes(release);
  const sqlBackupFile = readdirSync(join(FIXTURES, pathOf("sql_backup")))
    .sort((a, b) => a < b ? -1 : 1).findLast((name) => name.endsWith(".snapshot"));
  const sqlCases = [
    { name: "sql", expected: "sql" },
    { name: "sql_crashed", expected: "sql" },
    // Without its files, the store must rebuild the database from the snapshot and the log.
    { name: "sql", expected: "sql", without: "machine_state" },
    { name: "sql_backup", expected: "sql_backup", restore: { file: sqlBackupFile } },
  ];
  for (const { name, expected, ...options } of sqlCases) {
    const source = options.without === undefined ? name : `${name} without ${options.without}`;
    it(
      `has the schema and all rows in ${source}, and accepts a write`,
      { skip },
      () =>
        withNode(pathOf(name), { ...options, stateMachine: sqlStore() }, async (raft) => {
          assert.deepEqual(await dumpSql(raft), expectedOf(pathOf(expected)));
          if (hasKeysBesideSql) {
            assert.deepEqual(await dumpKeys(raft), expectedOf(pathOf(`${expected}_keys`)));
          }
          const insert = "INSERT INTO users (name) VALUES ('Max') RETURNING name";
          assert.deepEqual(await runSql(raft, [insert]), [["text:Max"]]);
        }),
    );
  }
}

for (const release of releasesSince("0.4.0")) {
  describe(`the stored data of release ${release}`, () => testRelease(release));
}

describe("the nodes of release 0.7.0 that ran with openLog", () => {
  const expectKeys = (name: string, options: Pick<RaftOptions, "openLog">) =>
    withNode(`release-0.7.0/${name}`, options, async (raft) => {
      assert.deepEqual(await dumpKeys(raft), expectedOf(`release-0.7.0/${name}`));
    });

  it("have all keys in a wrapped default log, with and without the wrapper", async () => {
    await expectKeys("wrapped_log", { openLog: (directory) => directory.openLog() });
    await expectKeys("wrapped_log", {});
  });

  it("have all keys in a custom log", () =>
    expectKeys("custom_log", {
      openLog: async ({ path }) => new SqliteLog(await SqliteFile.open(`${path}/log.db`)),
    }));

  it("refuse the unused default log", () =>
    assert.rejects(expectKeys("custom_log", {}), { code: "bad_data" }));
});

function testArchive(release: string): void {
  const name = `release-${release}/sql_backup`;
  const points: { time: string; contents: unknown }[] = expectedOf(
    `release-${release}/sql_archive`,
  );
  const expectRestored = (restore: Partial<RestoreBackupOptions>, contents: unknown) =>
    withNode(name, { restore, stateMachine: sqlStore() }, async (raft) => {
      assert.deepEqual(await dumpSql(raft), contents);
    });

  it("restores each time from a directory", { skip }, async () => {
    for (const { time, contents } of points) await expectRestored({ at: new Date(time) }, contents);
  });

  it("restores its end from S3", { skip }, async () => {
    const mock = new S3Mock();
    for (const file of readdirSync(join(FIXTURES, name), { recursive: true, encoding: "utf8" })) {
      if (file.endsWith(".changes")) continue;
      mock.objects.set(`raft/${file}`, readFileSync(join(FIXTURES, name, file)));
    }
    const credentials = { accessKeyId: "test", secretAccessKey: "test" };
    const s3 = { endpoint: await mock.start(), region: "test", credentials };
    const restore = { destination: "s3://bucket/raft", s3, at: "latest" };
    await expectRestored(restore, points.at(-1)!.contents).finally(() => mock.close());
  });

  it("rejects an invalid point", async () => {
    for (const at of ["yesterday", "", -1, 1.5, new Date(NaN)]) {
      const started = withNode(name, { restore: { at } }, () => assert.fail("the node started"));
      await assert.rejects(started, { code: "invalid_request" });
    }
  });
}

for (const release of releasesSince("0.5.0")) {
  describe(`the archive of release ${release}`, () => testArchive(release));
}

function testEncryptedBackups(release: string): void {
  const pathOf = (name: string) => `release-${release}/${name}`;
  /** The key of 32 zero bytes, which protects nothing. */
  const key = `AGE-SECRET-KEY-1${"Q".repeat(52)}8H00W3`;

  it("have all keys and leases", () =>
    withNode(pathOf("encrypted_key_value_backup"), { restore: { key } }, async (raft) => {
      assert.deepEqual(await dumpKeys(raft), expectedOf(pathOf("key_value_backup")));
    }));

  it("have all rows in a backup and an archive of several age chunks", { skip }, () => {
    const { contents, blobsSha256 } = expectedOf(pathOf("encrypted_sql_archive")).at(-1);
    const options = { restore: { key }, stateMachine: sqlStore() };
    return withNode(pathOf("encrypted_sql_backup"), options, async (raft) => {
      assert.deepEqual(await dumpSql(raft), contents);
      const [blobs] = await runSql(raft, ["SELECT hex(data) FROM blobs"]);
      assert.equal(createHash("sha256").update(blobs!.join()).digest("hex"), blobsSha256);
    });
  });
}

for (const release of releasesSince("0.8.0")) {
  describe(`the encrypted backups of release ${release}`, () => testEncryptedBackups(release));
}
