/**
 * Reads and writes the file `identity` in a data directory. The file contains one checked message
 * (checked_message.ts, magic "identity") with the Identity struct of schema/storage.capnp.
 *
 * The file is replaced atomically: `identity.new` is written, synced and renamed, and then the
 * directory is synced. A crash leaves the old or the new file, so an invalid identity file always
 * means corruption.
 *
 * The format version of this file applies to the whole directory. It is the highest format
 * (types.ts) of any data in the log and the snapshots. It is upgraded before such data is written,
 * so that an older build rejects the whole directory.
 *
 * @module
 */
import { DAMAGED_IDENTITY_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, ProtocolError } from "../../../base/errors.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { type Address, FORMAT_MAX } from "../../../base/types.ts";
import {
  decodeIdentity,
  encodeIdentity,
  type Identity,
} from "../../wire/messages/storage_codec.ts";
import { decodeChecked, encodeChecked } from "../checked_message.ts";
import { checkFormatVersion, isMissing } from "../storage_errors.ts";
import { replaceFile } from "./replace_file.ts";

const MAGIC = "identity";

/** The maximum size of a valid identity file. */
const IDENTITY_BYTES_MAX = 64 * 1024;

/**
 * The size of the first read, which is enough for almost every identity file. It is small because
 * the file is read every second if the runtime cannot report file stamps.
 */
const IDENTITY_BYTES_USUAL = 2 * 1024;

export function identityPath(path: string): string {
  return `${path}/identity`;
}

/**
 * Writes the identity file of the data directory at `path`, atomically and durably.
 *
 * @throws {NoRoomError} If the disk is full. The old file is then unchanged.
 */
export async function writeIdentity(
  runtime: Runtime,
  path: string,
  identity: Identity,
): Promise<void> {
  const { formatVersion } = identity;
  assert(formatVersion <= FORMAT_MAX, () => `version ${formatVersion}`);
  const header = { magic: MAGIC, formatVersion, generation: 0 };
  const bytes = encodeChecked(header, encodeIdentity(identity));
  assert(bytes.length <= IDENTITY_BYTES_MAX, () => `the identity has ${bytes.length} bytes`);
  await replaceFile(runtime.files, path, { name: "identity", bytes });
}

/**
 * Reads the identity file of the data directory at `path`. The file must exist.
 *
 * @throws {BadDataError} If the file is corrupt or has a newer format version.
 */
export async function readIdentity(runtime: Runtime, path: string): Promise<Identity> {
  const checked = decodeChecked(MAGIC, await readIdentityBytes(runtime, path));
  if (typeof checked === "string") throw damaged(path, checked);
  checkFormatVersion(path, checked.formatVersion, FORMAT_MAX);
  try {
    const identity = decodeIdentity(checked.message);
    if (identity.nodeId < 1) throw damaged(path, `its node id ${identity.nodeId} is invalid`);
    if (identity.instanceId === "") throw damaged(path, "its instance id is empty");
    return identity;
  } catch (error) {
    if (error instanceof ProtocolError) throw damaged(path, error.message);
    throw error;
  }
}

/** Returns the raw contents of the identity file, up to the maximum valid size. */
export async function readIdentityBytes(runtime: Runtime, path: string): Promise<Uint8Array> {
  const file = await runtime.files.open(identityPath(path), "read");
  let bytes = new Uint8Array(IDENTITY_BYTES_USUAL);
  let count = await file.read(bytes, 0);
  if (count === bytes.length) {
    bytes = new Uint8Array(IDENTITY_BYTES_MAX);
    count = await file.read(bytes, 0);
  }
  await file.close();
  return bytes.subarray(0, count);
}

/** The cluster that a node belongs to, and the node's address and role in it. */
export interface KnownAs {
  readonly clusterId: string;
  readonly clusterName: string;
  /**
   * The address at which peers connect to the node. Null if the node was restored and has never
   * been started.
   */
  readonly address: Address | null;
  /** Omitted if the node is not a witness. */
  readonly isWitness?: true;
}

/**
 * Reads the cluster membership of the node that owns the data directory at `path`. Returns null if
 * the directory does not exist or does not belong to a cluster yet. Takes no lock and does not
 * write.
 *
 * @throws {BadDataError} If the identity file is corrupt or has a newer format version.
 */
export async function readKnownAs(runtime: Runtime, path: string): Promise<KnownAs | null> {
  try {
    const identity = await readIdentity(runtime, path);
    const { born, clusterId, clusterName, members, nodeId, replaces, isWitness } = identity;
    const own = members.find(({ id }) => id === nodeId);
    const isKnown = born || replaces.length > 0;
    return isKnown && own !== undefined
      ? { clusterId, clusterName, address: own.address || null, ...(isWitness && { isWitness }) }
      : null;
  } catch (error) {
    // Other problems with the path are reported when the directory is opened.
    if (isMissing(error)) return null;
    throw error;
  }
}

function damaged(path: string, fault: string): BadDataError {
  const message = `"${identityPath(path)}" is damaged: ${fault}`;
  return new BadDataError(message, DAMAGED_IDENTITY_FIX);
}
