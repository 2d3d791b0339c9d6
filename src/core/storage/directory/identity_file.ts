/**
 * Reads and writes the file `identity`: one checked message (checked_message.ts) with the Identity
 * struct of schema/storage.capnp. The file is replaced atomically, so an invalid file always means
 * corruption.
 *
 * Its format version is the highest format (types.ts) of any data in the log and the snapshots. It
 * is upgraded before such data is written, so that an older build rejects the whole directory.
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
} from "../../../wire/messages/storage_codec.ts";
import { decodeChecksummed, encodeChecksummed } from "../checked_message.ts";
import { checkFormatVersion, isFileMissing } from "../storage_errors.ts";
import { replaceFile } from "./replace_file.ts";

const MAGIC = "identity";

const IDENTITY_BYTES_MAX = 64 * 1024;

/** The first read is small, because a runtime without file stamps reads the file every second. */
const IDENTITY_BYTES_USUAL = 2 * 1024;

export function identityPath(path: string): string {
  return `${path}/identity`;
}

/**
 * Replaces the identity file of the data directory, atomically and durably. If the disk is full,
 * throws a NoSpaceError and leaves the old file unchanged.
 */
export async function writeIdentity(
  runtime: Runtime,
  path: string,
  identity: Identity,
): Promise<void> {
  const { formatVersion } = identity;
  assert(formatVersion <= FORMAT_MAX, () => `format version ${formatVersion} is not supported`);
  const header = { magic: MAGIC, formatVersion, generation: 0 };
  const bytes = encodeChecksummed(header, encodeIdentity(identity));
  assert(
    bytes.length <= IDENTITY_BYTES_MAX,
    () => `the identity is too large: ${bytes.length} bytes`,
  );
  await replaceFile(runtime.files, path, { name: "identity", bytes });
}

/** Throws a BadDataError if the file is corrupt or has a newer format version. */
export async function readIdentity(runtime: Runtime, path: string): Promise<Identity> {
  const checked = decodeChecksummed(MAGIC, await readIdentityBytes(runtime, path));
  if (typeof checked === "string") throw damagedIdentityError(path, checked);
  checkFormatVersion(path, checked.formatVersion, FORMAT_MAX);
  try {
    const identity = decodeIdentity(checked.message);
    if (identity.nodeId < 1) {
      throw damagedIdentityError(path, `its node id ${identity.nodeId} is invalid`);
    }
    if (identity.instanceId === "") throw damagedIdentityError(path, "its instance id is empty");
    return identity;
  } catch (error) {
    if (error instanceof ProtocolError) throw damagedIdentityError(path, error.message);
    throw error;
  }
}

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

export interface OwnMembership {
  readonly clusterId: string;
  readonly clusterName: string;
  /** The peer address. Null if the node was restored and has never been started. */
  readonly address: Address | null;
  readonly isWitness?: true;
}

/**
 * Reads the cluster and the node's own address from the identity file. Returns null if the
 * directory does not exist or belongs to no cluster yet. Takes no lock.
 */
export async function readMembership(
  runtime: Runtime,
  path: string,
): Promise<OwnMembership | null> {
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
    if (isFileMissing(error)) return null;
    throw error;
  }
}

function damagedIdentityError(path: string, fault: string): BadDataError {
  const message = `"${identityPath(path)}" is damaged: ${fault}`;
  return new BadDataError(message, DAMAGED_IDENTITY_FIX);
}
