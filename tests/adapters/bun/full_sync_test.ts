/** Tests Bun's sync on macOS with mocked system calls. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fullSync } from "../../../src/adapters/bun/full_sync.ts";
import { SystemFileSystem, writeVectored } from "../../../src/adapters/files/system_files.ts";
import { syncFile } from "../../../src/core/storage/sync_file.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";

/** Syncs a file and a directory. For each, returns the calls made and the error code, if any. */
async function syncsWith(...results: (string | null | Error)[]): Promise<string[]> {
  let calls: string[] = [];
  const respond = (call: string) => results[calls.push(call) - 1] ?? null;
  const control = async (_: number, command: number): Promise<string | null> => {
    const code = respond(String(command));
    if (code instanceof Error) throw code;
    return code;
  };
  const sync = fullSync({ control }, (_, done) => {
    const code = respond("fsync");
    done(code === null ? null : Object.assign(new Error("fsync"), { code }));
  });
  const loadKernelLock = () => null;
  const files = new SystemFileSystem({ writeParts: writeVectored, loadKernelLock, sync });
  using folder = temporaryFolder();
  const file = await files.open(`${folder.path}/file`, "create");
  const traces: string[] = [];
  for (const step of [() => syncFile(file), () => files.syncDirectory(folder.path)]) {
    calls = [];
    await step().catch(({ code }) => calls.push(code));
    traces.push(calls.join(" "));
  }
  await file.close();
  return traces;
}

describe("fullSync", () => {
  const cases: Record<string, [answers: (string | null | Error)[], calls: string]> = {
    "uses F_FULLFSYNC": [[null], "51"],
    "retries after EINTR": [["EINTR", null], "51 51"],
    "falls back to F_BARRIERFSYNC if F_FULLFSYNC is unsupported": [["ENOTSUP", null], "51 85"],
    "falls back to fsync if both fcntl commands are unsupported": [
      ["ENOTTY", "EINVAL", null],
      "51 85 fsync",
    ],
    "does not fall back after an I/O error": [["EIO"], "51 EIO"],
    "fails if F_BARRIERFSYNC fails": [["ENOTSUP", "ENOSPC"], "51 85 ENOSPC"],
    "fails if fsync fails": [["ENOTSUP", "ENOTSUP", "EIO"], "51 85 fsync EIO"],
    "fails if the fcntl call throws": [[new Error("no thread")], "51 UNKNOWN"],
  };
  for (const [name, [results, calls]] of Object.entries(cases)) {
    it(name, async () => assert.deepEqual(await syncsWith(...results), [calls, calls]));
  }
});
