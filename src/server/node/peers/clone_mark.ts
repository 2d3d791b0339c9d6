/**
 * The marker file in the data directory of a clone, and the error with which the clone exits.
 *
 * The other copy continues to vote and to acknowledge writes, and the clone's directory has no
 * record of that. If a service manager restarted the clone while the other copy was down, the clone
 * would act as the member with an outdated log. The marker file prevents every later start.
 *
 * @module
 */
import { DeniedError } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import { createMarkerFile } from "../../../core/storage/directory/directory_steps.ts";
import type { ClonePair } from "../../../wire/messages/hello.ts";
import { cloneFix } from "./clone_advice.ts";

type Directory = Pick<DataDirectory, "identity" | "path">;

export type Survivor = Pick<ClonePair, "survivorAddress"> & Partial<Pick<ClonePair, "isOutdated">>;

/** Thrown if another process runs, or ran, on a copy of this node's data directory. */
export class ClonedNodeError extends DeniedError {
  /** `survivor` is null if the clone was detected in an earlier run. */
  constructor({ identity, path }: Directory, survivor: Survivor | null) {
    const which = survivor?.isOutdated ? "has newer committed entries" : "started earlier";
    const evidence = survivor === null
      ? `an earlier start found another process running on a copy of "${path}"`
      : `a process that ${which} runs on a copy of "${path}", at ${survivor.survivorAddress}`;
    super(`Node ${identity.nodeId} is a clone: ${evidence}`, { fix: cloneFix(path) });
  }
}

export function markAsClone(files: FileSystem, directory: Directory): Promise<void> {
  return createMarkerFile(files, directory.path, markerFileName(directory));
}

export async function checkNotClone(files: FileSystem, directory: Directory): Promise<void> {
  if (await files.size(`${directory.path}/${markerFileName(directory)}`) === null) return;
  throw new ClonedNodeError(directory, null);
}

/** The instance id in the name keeps the marker from blocking a new identity in this directory. */
function markerFileName({ identity }: Directory): string {
  return `clone-of-${identity.instanceId}`;
}
