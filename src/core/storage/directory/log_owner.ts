/**
 * Checks that a log belongs to the data directory that contains it.
 *
 * Segments record neither their cluster nor their node. But configurations bind each node id to the
 * unique instance id of a data directory.
 */
import { ProtocolError } from "../../../base/errors.ts";
import { type Configuration, EntryKind, type Index, type InstanceId } from "../../../base/types.ts";
import { decodeConfiguration, type Identity } from "../../../wire/messages/storage_codec.ts";
import type { EntryHeader } from "../log/log.ts";
import { recordPayload } from "../log/record.ts";
import type { SnapshotMeta } from "../snapshots/snapshot_format.ts";

/** "unbound" means that the node has no directory yet, and "none" that it is not listed. */
type DirectoryBinding = "own" | "another" | "unbound" | "none";

/** Tracks the configurations in a snapshot and in the log after it. */
export class LogOwner {
  readonly #identity: Identity;
  readonly #snapshotIndex: Index;
  #latestBinding: { readonly binding: DirectoryBinding; readonly source: string } | null = null;
  #ownershipFault: string | null = null;

  constructor(identity: Identity, snapshot: SnapshotMeta | null) {
    this.#identity = identity;
    this.#snapshotIndex = snapshot?.configurationIndex ?? 0;
    if (snapshot === null) return;
    const binding = instanceBinding(identity, snapshot.configuration);
    this.#latestBinding = { binding, source: "the configuration in its snapshot" };
  }

  /** The index from which the caller must read the log, if the log still contains it. */
  get scanStartIndex(): Index {
    return this.#snapshotIndex;
  }

  /** Processes the record at `offset`. Records must be passed in ascending order. */
  addRecord(bytes: Uint8Array, offset: number, { index, kind }: EntryHeader): void {
    // Entries before the snapshot's configuration may refer to a previous instance of the node.
    if (index < this.#snapshotIndex) return;
    if (kind === EntryKind.configuration) {
      const source = `the configuration at index ${index} in its log`;
      const configuration = tryDecodeConfiguration(recordPayload(bytes, offset).slice());
      if (configuration === null) this.#ownershipFault ??= `${source} cannot be read`;
      else {this.#latestBinding = {
          binding: instanceBinding(this.#identity, configuration),
          source,
        };}
    } else if (index === this.#snapshotIndex) {
      this.#ownershipFault ??=
        `its snapshot has a configuration at index ${index}, but its log does not`;
    }
  }

  /** Returns why the log is not proven to belong to this directory, or null if it is. */
  mismatchReason(): string | null {
    if (this.#ownershipFault !== null) return this.#ownershipFault;
    if (this.#latestBinding === null) return "its log contains no membership configuration";
    const { binding, source } = this.#latestBinding;
    const { nodeId } = this.#identity;
    if (binding === "own") return null;
    if (binding === "none") return `${source} does not list node ${nodeId}`;
    if (binding === "unbound") return `${source} records no data directory for node ${nodeId}`;
    return `${source} records another data directory for node ${nodeId}`;
  }
}

/**
 * Returns the last instance id bound to this node's id, unless one of the ids is this directory's.
 *
 * Only initial members are checked. A node that joined or rejoined may so far have received only
 * configurations from before it joined.
 */
export function foreignInstance(
  { born, nodeId, instanceId, members, replaces, joinIndex }: Identity,
  configurations: readonly Configuration[],
): InstanceId | null {
  const isInitialMember = born && replaces.length === 0 && joinIndex === 0 &&
    members.some((member) => member.id === nodeId && member.instanceId === instanceId);
  if (!isInitialMember) return null;
  const found = configurations.flatMap((configuration) =>
    configuredInstanceIds(nodeId, configuration)
  );
  if (found.includes(instanceId)) return null;
  return found.findLast((instance) => instance !== "") ?? null;
}

function instanceBinding(
  { nodeId, instanceId, replaces }: Identity,
  configuration: Configuration,
): DirectoryBinding {
  const found = configuredInstanceIds(nodeId, configuration);
  if (found.length === 0) return "none";
  // The cluster still lists a replaced instance while a node is rejoining.
  if (found.some((instance) => instance === instanceId || replaces.includes(instance))) {
    return "own";
  }
  return found.every((instance) => instance === "") ? "unbound" : "another";
}

/** A joint configuration can have two instances, if the node is replacing a lost directory. */
function configuredInstanceIds(
  nodeId: number,
  { voters, votersOld, learners }: Configuration,
): InstanceId[] {
  return [...votersOld, ...voters, ...learners]
    .filter(({ id }) => id === nodeId)
    .map(({ instanceId }) => instanceId);
}

function tryDecodeConfiguration(payload: Uint8Array): Configuration | null {
  try {
    return decodeConfiguration(payload);
  } catch (error) {
    if (error instanceof ProtocolError) return null;
    throw error;
  }
}
