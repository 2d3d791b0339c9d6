/**
 * The bootstrap state of an uninitialized node, which has no node id yet. The node stores this
 * state in its data directory and sends it in handshake replies.
 *
 * @module
 */
import { ProtocolError } from "../../../base/errors.ts";
import type { ClusterId, Format, InstanceId, Member } from "../../../base/types.ts";
import { storageNewcomerLayout } from "../format/generated/layouts.ts";
import {
  bool,
  checked,
  type FieldEncoding,
  id,
  integer,
  list,
  optional,
  structCodec,
  text,
  uint16,
} from "../format/struct_codec.ts";

export interface BootstrapState {
  /** The instance id that the node will keep after it is initialized. */
  readonly instanceId: InstanceId;
  /** The proposed initial members of a new cluster, sorted by id. Empty if there is no proposal. */
  readonly founders: readonly Member[];
  /** True if the node has persisted `founders`. It then bootstraps no other cluster. */
  readonly isWritten: boolean;
  /** True if the first initial member restores a backup, and the others then join that member. */
  readonly restores: boolean;
  /**
   * The id of a discovered cluster with the same name. If it is set, the node does not bootstrap.
   */
  readonly knownClusterId: ClusterId | "";
  /**
   * The newest format in which this node can bootstrap a cluster. Default: `SPARE_FORMAT`. It never
   * changes for an instance id, so all initial members compute the same `firstFormat`.
   */
  readonly formatMax?: Format | undefined;
  /** The lowest `formatMax` among `founders`. The new cluster starts in this format. */
  readonly firstFormat?: Format | undefined;
}

export const MEMBERS: FieldEncoding<readonly Member[]> = list<Member>({
  id: integer,
  address: text,
  instanceId: id,
});

/** Validates the order of the ids, because a receiver may copy this list into its identity file. */
const checkedMembers = checked(MEMBERS, (founders) => {
  const wrong = founders.find(({ id }, at) => id <= (founders[at - 1]?.id ?? 0));
  if (wrong === undefined) return;
  throw new ProtocolError(
    `Invalid initial member ${wrong.id}: expected ascending ids, starting at 1 or higher`,
  );
});

export const BOOTSTRAP_STATE = structCodec<BootstrapState>(storageNewcomerLayout, {
  instanceId: id,
  founders: checkedMembers,
  isWritten: bool,
  restores: bool,
  knownClusterId: id,
  formatMax: optional(uint16, 0),
  firstFormat: optional(uint16, 0),
});
