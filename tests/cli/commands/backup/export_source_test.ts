import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { SystemUserFiles } from "../../../../src/cli/host/system_user_files.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";
import { FakeHost } from "../../fake_host.ts";
import { runLine, type World } from "../../run_line.ts";

/** Its backup ends at index 15, and its archive at index 33. */
const DESTINATION = fileURLToPath(
  new URL("../../../testdata/formats/release-0.8.0/sql_backup", import.meta.url),
);
const nameEndingWith = (suffix: string) =>
  readdirSync(DESTINATION).find((name) => name.endsWith(suffix))!;

const run = (words: string[], world: Partial<World> = {}) =>
  runLine(words, {
    host: Object.assign(new FakeHost(), { files: new SystemUserFiles() }),
    ...world,
  });

describe("an export from a backup destination", () => {
  const words = ["export", "--from"];

  it("includes the archive, unless the user has named a backup or a point", async () => {
    using folder = temporaryFolder();
    const file = join(folder.path, "out.db");
    const exported = async (...flags: string[]): Promise<unknown[]> => {
      const keys = await run([...words, DESTINATION, ...flags]);
      const tables = await run([
        "sql",
        "export",
        file,
        "--overwrite",
        "--from",
        DESTINATION,
        ...flags,
      ]);
      assert.deepEqual([keys.exit, tables.exit], [0, 0], keys.errors + tables.errors);
      return [/index (\d+)/.exec(keys.errors)![1], keys.output, readFileSync(file)];
    };
    const latest = await exported();
    assert.deepEqual(latest, await exported("--at", "33"));
    const named = await exported("--file", nameEndingWith(".snapshot"));
    assert.deepEqual([latest[0], named[0]], ["33", "15"]);
    const hasLastKey = (output: unknown): boolean => String(output).includes('"key":"last"');
    assert.deepEqual([hasLastKey(latest[1]), hasLastKey(named[1])], [true, false]);
    assert.notDeepEqual(latest[2], named[2]);
  });

  it("reads the backup if there is no archive", async () => {
    using folder = temporaryFolder();
    cpSync(DESTINATION, folder.path, { recursive: true });
    rmSync(join(folder.path, nameEndingWith(".changes")), { recursive: true });
    const { exit, errors } = await run([...words, folder.path]);
    assert.deepEqual([exit, /index 15/.test(errors)], [0, true]);
  });

  it("fails if the archive cannot be listed", async () => {
    const runtime = await detectRuntime();
    const readDirectory = (path: string) =>
      path.includes(".changes")
        ? Promise.reject(new Error("injected"))
        : runtime.files.readDirectory(path);
    const files = new Proxy(runtime.files, {
      get: (real, name) =>
        name === "readDirectory" ? readDirectory : Reflect.get(real, name)?.bind(real),
    });
    const { exit, errors } = await run([...words, DESTINATION], {
      runtime: { ...runtime, files },
    });
    assert.deepEqual([exit === 0, /injected/.test(errors)], [false, true], errors);
  });
});
