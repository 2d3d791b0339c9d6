/**
 * The flag `--role` of the commands that issue a credential to a client.
 *
 * @module
 */
import { choice, optional } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";

/** The commands check that it is given, because a renewal keeps the role without it. */
export const clientRole = optional(
  choice(["reader", "writer", "operator"], {
    summary: "The permissions of the client. Required for a new credential",
  }),
);

export function missingRoleError(): UsageError {
  return new UsageError("Cannot issue a credential without --role", {
    fix: [
      "for an application, add --role reader or --role writer",
      "to administer the cluster, add --role operator",
    ],
  });
}
