/**
 * The state and settings of the local node that the etcd API handlers need.
 *
 * @module
 */
import type { Requests } from "../../../../core/driver/requests/requests.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { LeaseIds } from "../../../../core/state_machine/lease_ids.ts";
import type { Index, Term } from "../../../../base/types.ts";
import type { MemoryBudgets } from "../../../../base/runtime/memory_budgets.ts";
import type { UnsentResponses } from "../../../../core/driver/unsent_responses.ts";

export interface EtcdNode extends Pick<Requests, "nodeId" | "leader" | "status"> {
  readonly clock: Clock;
  readonly clusterId: bigint;
  readonly term: Term;
  readonly appliedIndex: Index;
  /** The revision of the last change that this node has applied. */
  readonly lastRevision: Index;
  /** The oldest revision in the history. Older revisions are reported to clients as compacted. */
  readonly keptFrom: Index;
  /** Returns the key-value store's id of the key's lease, or 0. */
  leaseOf(key: Uint8Array): Index;
  /** The interval between progress notifications for idle watches. */
  readonly watchProgressMs: number;
  /** The memory limit for events that watches have missed. Default: `WATCHES_MISSED_BYTES_MAX`. */
  readonly missedBytesMax?: number | undefined;
  /** The memory in use for all client connections, and for the responses that are being encoded. */
  readonly heldBytes: number;
  readonly budgets: MemoryBudgets;
  readonly responses?: UnsentResponses | undefined;
  /** The maximum size of a command. */
  readonly maxRequestBytes: number;
  readonly leaseIds: LeaseIds;
}
