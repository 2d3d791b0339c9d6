/**
 * The text and the JSON fields of a verdict, shared by the commands and `/health`.
 *
 * @module
 */
import type { HealthAction, HealthVerdict } from "../../core/wire/messages/health_verdict.ts";

/** The verdict, with the messages of its findings as `reasons`. */
export type VerdictFields = HealthVerdict & { readonly reasons: readonly string[] };

/** `status` and `reasons` come first, because they are the original fields. */
export function verdictFields({ status, ...rest }: HealthVerdict): VerdictFields {
  return { status, reasons: rest.findings.map(({ message }) => message), ...rest };
}

/** One line that states whether writes work and how many failures the cluster survives. */
export function capacityText({ canWrite, failuresTolerated }: HealthVerdict): string {
  const writes = canWrite === null ? "unknown" : canWrite ? "available" : "unavailable";
  return `writes: ${writes}; failures tolerated: ${failuresTolerated ?? "unknown"}`;
}

/** An action as one line that ends with its command. */
export function actionText({ text, command }: HealthAction): string {
  return command === null ? text : `${text}: ${command}`;
}

/** What to do now, with the most urgent step first. */
export function fixLines({ findings }: HealthVerdict): string[] {
  // The steps for a lost quorum already cover each missing voter.
  const covered = findings.find(({ code }) => code === "no_quorum")?.nodes ?? [];
  const open = findings.filter(({ code, severity, nodes }) =>
    severity !== "info" &&
    !((code === "member_down" || code === "member_unreachable") && covered.includes(nodes[0]!))
  );
  return [...new Set(open.flatMap(({ actions }) => actions.map(actionText)))];
}
