/** A temporary directory on a real disk, and a runtime whose syncs can be made to fail. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { type File, FileError, type Runtime } from "../../../src/base/runtime/runtime.ts";
import { fileWith, wrapFiles } from "../../kit/altered_runtime.ts";

/** The files that `failNextSync` affects. */
const SYNCED = /\.(segment|hard_state)$/;

export interface RealDirectory {
  readonly path: string;
  readonly runtime: Runtime;
  /** Makes the next sync of a segment or a hard state fail. */
  failNextSync(): void;
  /** Removes the directory. */
  dispose(): Promise<void>;
}

export async function createRealDirectory(): Promise<RealDirectory> {
  const system = await detectRuntime();
  const path = await mkdtemp(join(tmpdir(), "raft-log-"));
  let failsNext = false;
  const takeFailure = (file: File): FileError | null => {
    if (!failsNext || !SYNCED.test(file.path)) return null;
    failsNext = false;
    return new FileError("EIO", file.path, `Cannot sync "${file.path}": broken by a test`);
  };
  const failing = (file: File): File =>
    fileWith(file, {
      sync: (done) => {
        const failure = takeFailure(file);
        if (failure === null) file.sync(done);
        else system.clock.defer(() => done(failure));
      },
    });
  const runtime: Runtime = {
    name: system.name,
    version: system.version,
    network: system.network,
    clock: system.clock,
    random: system.random,
    files: wrapFiles(system.files, failing),
  };
  return {
    path,
    runtime,
    failNextSync: () => void (failsNext = true),
    dispose: () => rm(path, { recursive: true, force: true }),
  };
}
