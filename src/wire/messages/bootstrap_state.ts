/**
 * The bootstrap state of an uninitialized node, which has no node id yet. The node stores this
 * state in its data directory and sends it in handshake replies.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import type { Member } from "../../base/types.ts";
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
  type TableValue,
  text,
  uint16,
} from "../format/struct_codec.ts";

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

const FIELDS = {
  /** The instance id that the node will keep after it is initialized. */
  instanceId: id,
  /** The proposed initial members of a new cluster, sorted by id. Empty if there is no proposal. */
  founders: checkedMembers,
  /** True if the node has persisted `founders`. It then bootstraps no other cluster. */
  isWritten: bool,
  /** True if the first initial member restores a backup, and the others then join that member. */
  restores: bool,
  /** The id of a discovered cluster with the same name, which prevents a bootstrap, or empty. */
  knownClusterId: id,
  /**
   * The newest format in which this node can bootstrap a cluster. Default: `SPARE_FORMAT`. It never
   * changes for an instance id, so all initial members compute the same `firstFormat`.
   */
  formatMax: optional(uint16, 0),
  /** The lowest `formatMax` among `founders`. The new cluster starts in this format. */
  firstFormat: optional(uint16, 0),
};

export type BootstrapState = TableValue<typeof FIELDS>;

export const BOOTSTRAP_STATE = structCodec<BootstrapState>(storageNewcomerLayout, FIELDS);
