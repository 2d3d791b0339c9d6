/**
 * Adapts error advice for a node that runs with `--find`. The standard advice is to assign an id
 * and add a member manually, but with `--find` the cluster does both automatically.
 */
import { commandWords } from "../../../../base/advice.ts";
import { REPAIR_FIX, REPAIR_OR_REPLACE_FIX } from "../../../../core/storage/storage_advice.ts";
import { certificateFix } from "../../../../base/security_advice.ts";
import { commandFixOf, RaftError, saidOf } from "../../../../base/errors.ts";
import {
  RemovalRecordedError,
  RemovedError,
} from "../../../../server/node/cluster/removed_error.ts";
import { ANY_ID } from "../../../../base/types.ts";
import { reportError } from "../../errors/error_report.ts";
import { CommandFailure } from "../../errors/exit_codes.ts";

const BY_HAND = /raft start --id|raft member replace/;

const COME_BACK =
  "to rejoin with a new id, restart the node with the same command: it moves its old files to a " +
  "replaced-… subdirectory";

export function withFindAdvice(error: unknown, dataPath: string): unknown {
  if (!(error instanceof RaftError)) return error;
  const anew = `if the other nodes have a leader, rename "${dataPath}" and restart this node ` +
    "with the same command: it gets a new id, and with --voters it is promoted if the cluster " +
    "needs a voter";
  const before = commandFixOf(error);
  const fix = error instanceof RemovedError ? [COME_BACK] : saidOf(error).fix.flatMap((words) => {
    if (words === REPAIR_OR_REPLACE_FIX) return [REPAIR_FIX, `or, ${anew}`];
    const step = commandWords(words);
    if (/raft tls issue \d+ --san/.test(step)) return commandWords(certificateFix(ANY_ID));
    return BY_HAND.test(step) ? anew : step;
  });
  if (fix.join() === before.join()) return error;
  const { message, exit, why } = reportError(error);
  return new CommandFailure(error instanceof RemovalRecordedError ? error.removal : message, {
    exit,
    why,
    cause: error,
    fix: [...new Set(fix)],
  });
}
