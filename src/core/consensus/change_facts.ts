/**
 * The facts by which a change of the members is judged.
 *
 * @module
 */
import type { Format, Index, InstanceId, NodeId } from "../../base/types.ts";
import type { UpgradeWait } from "./change_refusal.ts";

/** What the leader knows of the members besides the configuration. */
export interface ChangeFacts {
  /** Whether a member is taken to be there. */
  readonly isUp: (id: NodeId) => boolean;
  /** Whether a member that gets another address is reached there already. */
  readonly isReached: (id: NodeId) => boolean;
  /** Whether the members are found by a name, at whatever addresses; not unless given. */
  readonly isFound?: boolean;
  /** Whether a member was asked just now and has not answered yet: it may be there. */
  readonly isAwaited: (id: NodeId) => boolean;
  /** Whether a learner has what is committed, but for what came just now, and is up. */
  readonly isCaughtUp: (id: NodeId) => boolean;
  /** The data directories that a member which comes back on another one may be known by. */
  readonly replaces: readonly InstanceId[];
  /** The configuration that took in before who asks to join now, or 0. */
  readonly joinIndex: Index;
  /** Skips what protects from a loss of quorum. */
  readonly force: boolean;
  /** Who is demoted is drained, who rejoins stays so, and a spare that is promoted stays one. */
  readonly isDrain: boolean;
  /** The newest format that who asks to join reads; null where nobody does. */
  readonly joinerFormatMax: Format | null;
  /** Who asks to rejoin is a witness; a server unless given. */
  readonly isWitness?: boolean;
  /** Whom the next format waits for; nobody unless given. */
  readonly formatWaits?: readonly UpgradeWait[];
}
