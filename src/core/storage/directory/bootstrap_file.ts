/**
 * Reads and writes the file `newcomer`, which marks the data directory of an uninitialized node (a
 * node without an id). The file contains one checked message (checked_message.ts, magic "newcomer")
 * with the Newcomer struct of schema/storage.capnp.
 *
 * The file is removed after the identity is written and before the node participates in the
 * cluster. Otherwise a directory that lost everything except this file would get the same node id
 * again, although that node may already have voted.
 *
 * @module
 */
import { BadDataError, ProtocolError } from "../../../base/errors.ts";
import type { FileSystem, Runtime } from "../../../base/runtime/runtime.ts";
import { FORMAT_MAX, SPARE_FORMAT } from "../../../base/types.ts";
import type { BootstrapState } from "../../../wire/messages/bootstrap_state.ts";
import { decodeStartupState, encodeStartupState } from "../../../wire/messages/storage_codec.ts";
import { decodeChecksummed, encodeChecksummed } from "../checked_message.ts";
import { checkFormatVersion } from "../storage_errors.ts";
import { openIfExists } from "../sync_file.ts";
import { replaceFile } from "./replace_file.ts";

/** The file name, which is also the magic string in the file's header. */
export const BOOTSTRAP_FILE = "newcomer";

const BOOTSTRAP_BYTES_MAX = 8 * 1024;

/** Durably writes the file in which a node without an id keeps its bootstrap state. */
export async function writeBootstrap(
  files: FileSystem,
  path: string,
  state: BootstrapState,
): Promise<void> {
  // An older release must refuse the file, because it would bootstrap in an older format.
  const header = {
    magic: BOOTSTRAP_FILE,
    formatVersion: state.formatMax ?? SPARE_FORMAT,
    generation: 0,
  };
  const bytes = encodeChecksummed(header, encodeStartupState(state));
  await replaceFile(files, path, { name: BOOTSTRAP_FILE, bytes });
}

/**
 * Reads the bootstrap state of a node that has no id yet. Returns null if the file does not exist.
 * Throws a BadDataError if it is corrupt or too new.
 */
export async function readBootstrap(
  runtime: Runtime,
  path: string,
): Promise<BootstrapState | null> {
  const name = `${path}/${BOOTSTRAP_FILE}`;
  const file = await openIfExists(runtime, name);
  if (file === null) return null;
  const bytes = new Uint8Array(BOOTSTRAP_BYTES_MAX);
  const count = await file.read(bytes, 0).finally(() => file.close());
  const damaged = (fault: string): BadDataError =>
    new BadDataError(`"${name}" is damaged: ${fault}`, [
      "remove that file: the node has no id yet, and has stored no cluster data",
    ]);
  const checked = decodeChecksummed(BOOTSTRAP_FILE, bytes.subarray(0, count));
  if (typeof checked === "string") throw damaged(checked);
  checkFormatVersion(path, checked.formatVersion, FORMAT_MAX);
  try {
    const state = decodeStartupState(checked.message);
    if (state.instanceId === "") throw damaged("its instance id is empty");
    return state;
  } catch (error) {
    throw error instanceof ProtocolError ? damaged(error.message) : error;
  }
}
