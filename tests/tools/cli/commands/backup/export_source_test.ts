import assert from "node:assert/strict";
import { cpSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { detectRuntime } from "../../../../../src/base/runtime/detect.ts";
import { temporaryFolder } from "../../../../kit/temporary_folder.ts";
import { runLine } from "../../run_line.ts";

/** Its backup ends at index 15, and its archive at index 33. */
const DESTINATION = fileURLToPath(
  new URL("../../../../testdata/formats/release-0.8.0/sql_backup", import.meta.url),
);
const nameEndingWith = (suffix: string) =>
  readdirSync(DESTINATION).find((name) => name.endsWith(suffix))!;

describe("raft export --from --quiet", () => {
  const words = ["export", "-q", "--from"];

  it("warns about a newer archive, unless the user has chosen the backup", async () => {
    const latest = await runLine([...words, DESTINATION]);
    const chosen = await runLine([...words, DESTINATION, "--file", nameEndingWith(".snapshot")]);
    assert.deepEqual([latest.exit, latest.output], [0, chosen.output]);
    assert.match(latest.errors, /index 33 .*--at latest/);
    assert.doesNotMatch(chosen.errors, /archive/);
  });

  it("does not warn without an archive", async () => {
    using folder = temporaryFolder();
    cpSync(DESTINATION, folder.path, { recursive: true });
    rmSync(join(folder.path, nameEndingWith(".changes")), { recursive: true });
    const { exit, errors } = await runLine([...words, folder.path]);
    assert.deepEqual([exit, /archive/.test(errors)], [0, false]);
  });

  it("warns and succeeds if the archive cannot be listed", async () => {
    const runtime = await detectRuntime();
    const readDirectory = (path: string) =>
      path.includes(".changes")
        ? Promise.reject(new Error("injected"))
        : runtime.files.readDirectory(path);
    const files = new Proxy(runtime.files, {
      get: (real, name) =>
        name === "readDirectory" ? readDirectory : Reflect.get(real, name)?.bind(real),
    });
    const { exit, errors } = await runLine([...words, DESTINATION], {
      runtime: { ...runtime, files },
    });
    assert.deepEqual([exit, /injected/.test(errors)], [0, true], errors);
  });
});
