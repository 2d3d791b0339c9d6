/**
 * Adapts error advice for a node that runs with `--find`. The standard advice is to assign an id
 * and add a member manually, but with `--find` the cluster does both automatically.
 */
import { cliText } from "../../../base/advice.ts";
import { NEW_SERVER_FIX } from "../../../base/advice/server_advice.ts";
import { REPAIR_FIX, REPAIR_OR_REPLACE_FIX } from "../../../core/storage/storage_advice.ts";
import { certificateFix } from "../../../base/advice/security_advice.ts";
import { cliFixLines, errorText, RaftError } from "../../../base/errors.ts";
import { RemovalRecordedError, RemovedError } from "../../../server/node/cluster/removed_error.ts";
import { ANY_ID } from "../../../base/types.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure } from "../../errors/exit_codes.ts";

const REJOIN_FIX =
  "to rejoin with a new id, restart the node with the same command: it moves its old files to a " +
  "replaced-… subdirectory";

/** Adapts the fixes of an error to a node that was started with `--find`. */
export function withFindAdvice(error: unknown, dataPath: string): unknown {
  if (!(error instanceof RaftError)) return error;
  const resetFix = `if the other nodes have a leader, rename "${dataPath}" and restart this node ` +
    "with the same command: it gets a new id, and with --voters it is promoted if the cluster " +
    "needs a voter";
  const before = cliFixLines(error).filter((step) => step !== cliText(NEW_SERVER_FIX));
  const staysOut = error instanceof RemovalRecordedError && error.removalCause === "operator";
  const emptyFix = `an operator removed this node; to add it again with a new id, empty ` +
    `"${dataPath}" and restart the node with the same command`;
  const fix = error instanceof RemovedError
    ? [staysOut ? emptyFix : REJOIN_FIX]
    : errorText(error).fix.flatMap((text) => {
      if (text === REPAIR_OR_REPLACE_FIX) return [REPAIR_FIX, `or, ${resetFix}`];
      // With --find, the node restarts with the same command, so it keeps its settings.
      if (text === NEW_SERVER_FIX) return [];
      if (typeof text === "string" || text.manualId === undefined) return cliText(text);
      return text.manualId === "member" ? resetFix : cliText(certificateFix(ANY_ID));
    });
  if (fix.join() === before.join()) return error;
  const { message, exit, why } = toErrorReport(error);
  return new CommandFailure(error instanceof RemovalRecordedError ? error.removal : message, {
    exit,
    why,
    cause: error,
    fix: [...new Set(fix)],
  });
}
