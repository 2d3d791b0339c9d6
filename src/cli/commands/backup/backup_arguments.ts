/**
 * The destination argument and the network error handling that the `raft backup` commands share.
 *
 * @module
 */
import { settings, text } from "../../flags/settings.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

export const destArgument = settings({
  destination: text({
    placeholder: "DIR|URL",
    summary: "An existing directory, or s3://BUCKET/PREFIX",
  }),
});

/** Gives a network error from the backup destination the exit code of an unreachable cluster. */
export function explainOutage(error: unknown): never {
  if (!(error instanceof NetworkError)) throw error;
  throw new CommandFailure(error.message, {
    exit: ExitCode.unreachable,
    fix: error.fix.length > 0 ? error.fix : ["check --s3-endpoint, and try again"],
    isRetryable: true,
    cause: error,
  });
}
