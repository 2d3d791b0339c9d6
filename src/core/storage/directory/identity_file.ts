/**
 * The identity of a node, in the file `identity` of its data directory: one checked message
 * (checked_message.ts, magic "identity") with the Identity of schema/storage.capnp.
 *
 * It is written beside as `identity.new`, synced, renamed, and the directory synced: a crash leaves
 * the old one or the new one. A bad identity is never the trace of a crash.
 *
 * Its version is that of the whole directory: the largest format (types.ts) of what the log and the
 * snapshots hold. It is raised before they hold any of it, so an older program refuses them all.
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

/** The size above which a file cannot be an identity. */
const IDENTITY_BYTES_MAX = 64 * 1024;

/** Hardly any identity has more: without stamps of files it is read every second. */
const IDENTITY_BYTES_USUAL = 2 * 1024;

/** The path of the identity in the data directory at `path`. */
export function identityPath(path: string): string {
  return `${path}/identity`;
}

/**
 * Writes the identity of the data directory at `path`, durably and in one step.
 *
 * @throws {NoRoomError} If there is no room for it: the old one stays.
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
 * Reads the identity of the data directory at `path`, which must have one.
 *
 * @throws {BadDataError} If it is damaged or of a newer version.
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

/** What that file holds, as far as it can be an identity. */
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

/** How a cluster knows a node. */
export interface KnownAs {
  readonly clusterId: string;
  readonly clusterName: string;
  /** Where the others reach the node; null for one that was restored and never started. */
  readonly address: Address | null;
  /** Left out for a server. */
  readonly isWitness?: true;
}

/**
 * How its cluster knows the node of the data directory at `path`; null where there is no directory,
 * or none that belongs to a cluster yet. Takes no lock and changes nothing.
 *
 * @throws {BadDataError} If the identity is damaged or of a newer version.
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
    // What else the path may be, whoever opens the directory says.
    if (isMissing(error)) return null;
    throw error;
  }
}

function damaged(path: string, fault: string): BadDataError {
  const message = `"${identityPath(path)}" is damaged: ${fault}`;
  return new BadDataError(message, DAMAGED_IDENTITY_FIX);
}
