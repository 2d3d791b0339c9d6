/** Advice for problems that the autopilot cannot repair. */
import { shellQuote } from "../../base/text/shell_quote.ts";
import { formatDuration } from "../../base/text/units.ts";

export const NO_QUORUM_FIX: string = "start a majority of the voters with their data " +
  "directories; if those are permanently lost, stop the nodes that still have data and run " +
  "raft recover plan DIR on them";

/** Advice for a node that has lost its id and cannot determine which unreachable member it was. */
export const LOST_ID_FIX =
  "start the unreachable members, and remove those that are permanently lost: raft member remove " +
  "ID";

/**
 * Advice for a node that has lost its id, if `--witness` does not match the member at its address.
 */
export function lostRoleFix(isWitness: boolean): string {
  return `if this node is that member, start it ${isWitness ? "with" : "without"} --witness`;
}

export function lostNameFix(clusterName: string): string {
  return `if this node belongs to that cluster, start it with --cluster ${shellQuote(clusterName)}`;
}

/** Returns the message that explains when a witness joins a restored cluster. */
export function witnessDelayText(
  restoreAfterMs: number,
  { namesOptions }: { readonly namesOptions?: boolean },
): string {
  const setting = namesOptions ? "discovery.restoreAfterMs" : "--restore-after";
  return "the witness joins the restored cluster after its own servers have been unreachable " +
    `for ${formatDuration(restoreAfterMs)} (${setting})`;
}

/** Returns the fix for a node that was started as a drill on the data of a regular cluster. */
export function notADrillFix(namesOptions: boolean): string {
  const setting = namesOptions ? "backup.restoreFrom" : "--restore-from";
  return `use an empty data directory for the drill, or omit ${setting}`;
}
