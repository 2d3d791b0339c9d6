/**
 * Formats a health verdict as text and as JSON fields, for the CLI and `/health`.
 *
 * @module
 */
import type { HealthAction, HealthVerdict } from "../../wire/messages/health_verdict.ts";

export type VerdictFields = HealthVerdict & { readonly reasons: readonly string[] };

/**
 * Returns the fields of a verdict for JSON output. `status` and `reasons` come first, as in earlier
 * releases.
 */
export function verdictFields({ status, ...rest }: HealthVerdict): VerdictFields {
  return { status, reasons: rest.findings.map(({ message }) => message), ...rest };
}

/** Returns one line with the availability of writes and the number of failures tolerated. */
export function availabilityText({ canWrite, failuresTolerated }: HealthVerdict): string {
  const writes = canWrite === null ? "unknown" : canWrite ? "available" : "unavailable";
  return `writes: ${writes}; failures tolerated: ${failuresTolerated ?? "unknown"}`;
}

export function actionText({ text, command }: HealthAction): string {
  return command === null ? text : `${text}: ${command}`;
}

/** Returns the suggested actions as lines without duplicates, the most urgent first. */
export function fixLines({ findings }: HealthVerdict): string[] {
  // The actions for a lost quorum include those for the individual missing voters.
  const covered = findings.find(({ code }) => code === "no_quorum")?.nodes ?? [];
  const open = findings.filter(({ code, severity, nodes }) =>
    severity !== "info" &&
    !((code === "member_down" || code === "member_unreachable") && covered.includes(nodes[0]!))
  );
  return [...new Set(open.flatMap(({ actions }) => actions.map(actionText)))];
}
