/**
 * The destination argument that the `raft backup` commands share, and its network errors.
 *
 * @module
 */
import { settings, text } from "../../../../core/config/settings.ts";
import { NetworkError } from "../../../../base/runtime/runtime.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

/** The backup destination. */
export const placeArgument = settings({
  place: text({ placeholder: "DIR|URL", summary: "An existing directory, or s3://BUCKET/PREFIX" }),
});

/** A store that does not answer is, to a script, as a cluster that does not. */
export function explainSilence(error: unknown): never {
  if (!(error instanceof NetworkError)) throw error;
  throw new CommandFailure(error.message, {
    exit: ExitCode.unreachable,
    fix: error.fix.length > 0 ? error.fix : ["check --s3-endpoint, and try again"],
    isRetryable: true,
    cause: error,
  });
}
