/**
 * Checks that a log belongs to the data directory that contains it, to detect files that were mixed
 * up between directories.
 *
 * Segments record neither their cluster nor their node. Membership configurations do: they bind
 * each node id to the instance id of a data directory, and instance ids are unique.
 *
 * @module
 */
import { ProtocolError } from "../../../base/errors.ts";
import { type Configuration, EntryKind, type Index, type InstanceId } from "../../../base/types.ts";
import { decodeConfiguration, type Identity } from "../../wire/messages/storage_codec.ts";
import type { EntryHeader } from "../log/log.ts";
import { recordPayload } from "../log/record.ts";
import type { SnapshotMeta } from "../snapshots/snapshot_format.ts";

/**
 * The instance to which a configuration binds this node's id: this directory, another directory, or
 * no directory yet ("unbound"). "none" means that the node is not listed.
 */
type Binding = "own" | "another" | "unbound" | "none";

/**
 * Tracks the configurations in a snapshot (if there is one) and in the log after it, to verify
 * which directory they belong to.
 */
export class LogOwner {
  readonly #identity: Identity;
  /** The index of the snapshot's configuration, or 0 if there is no snapshot. */
  readonly #snapshotAt: Index;
  /**
   * The binding in the latest configuration so far, and the location of that configuration for
   * error messages.
   */
  #latest: { readonly binding: Binding; readonly source: string } | null = null;
  /** An error that later records cannot resolve, or null. */
  #fault: string | null = null;

  constructor(identity: Identity, snapshot: SnapshotMeta | null) {
    this.#identity = identity;
    this.#snapshotAt = snapshot?.configurationIndex ?? 0;
    if (snapshot === null) return;
    const binding = bindingOf(identity, snapshot.configuration);
    this.#latest = { binding, source: "the configuration in its snapshot" };
  }

  /** The index from which the caller must read the log, if the log still contains it. */
  get fromIndex(): Index {
    return this.#snapshotAt;
  }

  /**
   * Processes the log record that starts at `offset`. Records must be passed in ascending order.
   */
  take(bytes: Uint8Array, offset: number, { index, kind }: EntryHeader): void {
    // Entries before the snapshot's configuration may refer to a previous instance of the node.
    if (index < this.#snapshotAt) return;
    if (kind === EntryKind.configuration) {
      const source = `the configuration at index ${index} in its log`;
      const configuration = decode(recordPayload(bytes, offset).slice());
      if (configuration === null) this.#fault ??= `${source} cannot be read`;
      else this.#latest = { binding: bindingOf(this.#identity, configuration), source };
    } else if (index === this.#snapshotAt) {
      this.#fault ??= `its snapshot has a configuration at index ${index}, but its log does not`;
    }
  }

  /**
   * Returns null if the snapshot and the records so far prove that the log belongs to this
   * directory. Otherwise returns the reason why they do not.
   */
  objection(): string | null {
    if (this.#fault !== null) return this.#fault;
    if (this.#latest === null) return "its log contains no membership configuration";
    const { binding, source } = this.#latest;
    const { nodeId } = this.#identity;
    if (binding === "own") return null;
    if (binding === "none") return `${source} does not list node ${nodeId}`;
    if (binding === "unbound") return `${source} records no data directory for node ${nodeId}`;
    return `${source} records another data directory for node ${nodeId}`;
  }
}

/**
 * Detects a log or snapshot from another data directory. If the configurations bind this node's id
 * only to other instances, returns the last such instance id. Otherwise returns null.
 *
 * Only initial members of a cluster are checked, because their log or snapshot always contains a
 * configuration with their own instance id. A node that joined or rejoined may so far have received
 * only configurations from before it joined.
 */
export function foreignInstance(
  { born, nodeId, instanceId, members, replaces, joinIndex }: Identity,
  configurations: readonly Configuration[],
): InstanceId | null {
  const isFounder = born && replaces.length === 0 && joinIndex === 0 &&
    members.some((member) => member.id === nodeId && member.instanceId === instanceId);
  if (!isFounder) return null;
  const found = configurations.flatMap((configuration) => instancesOf(nodeId, configuration));
  if (found.includes(instanceId)) return null;
  return found.findLast((instance) => instance !== "") ?? null;
}

function bindingOf(
  { nodeId, instanceId, replaces }: Identity,
  configuration: Configuration,
): Binding {
  const found = instancesOf(nodeId, configuration);
  if (found.length === 0) return "none";
  // While a node is rejoining, the cluster still lists one of the instances that the node replaces.
  if (found.some((instance) => instance === instanceId || replaces.includes(instance))) {
    return "own";
  }
  return found.every((instance) => instance === "") ? "unbound" : "another";
}

/**
 * Returns the instance ids that a configuration binds to `nodeId`. A joint configuration can have
 * two, if the node is replacing a lost directory.
 */
function instancesOf(
  nodeId: number,
  { voters, votersOld, learners }: Configuration,
): InstanceId[] {
  return [...votersOld, ...voters, ...learners]
    .filter(({ id }) => id === nodeId)
    .map(({ instanceId }) => instanceId);
}

function decode(payload: Uint8Array): Configuration | null {
  try {
    return decodeConfiguration(payload);
  } catch (error) {
    if (error instanceof ProtocolError) return null;
    throw error;
  }
}
