/**
 * A newcomer: a data directory that has no id yet, as it is stored and as it is told to others.
 *
 * @module
 */
import { ProtocolError } from "../../../base/errors.ts";
import type { ClusterId, InstanceId, Member } from "../../../base/types.ts";
import { storageMemberLayout, storageNewcomerLayout } from "../format/generated/layouts.ts";
import {
  bool,
  type Codec,
  type Field,
  id,
  integer,
  listOf,
  structOf,
  text,
} from "../format/struct_codec.ts";

export interface Newcomer {
  /** That which its identity will have. */
  readonly instanceId: InstanceId;
  /** Those with whom it would found a cluster, by ascending id; empty for none. */
  readonly founders: readonly Member[];
  /** It has written the founders down, and founds no other cluster. */
  readonly isWritten: boolean;
  /** The first of the founders begins with a backup, and the others join it. */
  readonly restores: boolean;
  /** A cluster of its name that it has met: it founds none. Empty where it has met none. */
  readonly knownClusterId: ClusterId | "";
}

const FOUNDERS = listOf<Member>(1, storageMemberLayout, {
  id: integer(0),
  address: text(0),
  instanceId: id(1),
});

/** Who hears of founders may take them over as the members of its identity. */
const checkedFounders: Field<readonly Member[]> = {
  write: FOUNDERS.write,
  read(struct) {
    const founders = FOUNDERS.read(struct);
    const wrong = founders.find(({ id }, at) => id <= (founders[at - 1]?.id ?? 0));
    if (wrong === undefined) return founders;
    throw new ProtocolError(
      `Invalid initial member ${wrong.id}: expected ascending ids, starting at 1 or higher`,
    );
  },
};

/** Where its fields are. */
export const NEWCOMER: Codec<Newcomer> = structOf<Newcomer>(storageNewcomerLayout, {
  instanceId: id(0),
  founders: checkedFounders,
  isWritten: bool(0),
  restores: bool(1),
  knownClusterId: id(2),
});
