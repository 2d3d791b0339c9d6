/**
 * Builds the notes that explain why the live page shows no log for a member.
 *
 * @module
 */
import type { LiveMember, LiveView } from "../../../../wire/pages/live_view.ts";
import type { Picture } from "../../parts/picture.ts";
import { capitalize } from "../../../incident/report/wording.ts";
import { formatNodeIds } from "../../parts/sentences.ts";

interface MissingLogReason {
  readonly appliesTo: (member: LiveMember) => boolean;
  /** The explanation in singular and in plural form. */
  readonly texts: readonly [string, string];
}

const reasons: readonly MissingLogReason[] = [
  {
    appliesTo: ({ status }) => status === null,
    texts: [
      "has not responded since this page was opened",
      "have not responded since this page was opened",
    ],
  },
  { appliesTo: () => true, texts: ["has no entries yet", "have no entries yet"] },
];

export function witnessText({ witness }: LiveView): string | null {
  return witness === undefined ? null : `Node ${witness.id}, the witness: ${witness.doing}.`;
}

/** Returns one sentence for each reason why a member's log is not shown. */
export function explainMissingLogs(view: LiveView, { nodes }: Pick<Picture, "nodes">): string[] {
  const empty = nodes.filter(({ entries }) => entries.length === 0).map(({ id }) => id);
  // The log of the witness is empty in a healthy cluster.
  const missing = view.members.filter(({ id }) => empty.includes(id) && id !== view.witness?.id);
  return reasons.flatMap((reason) => {
    const ids = missing.filter((member) =>
      reasons.find(({ appliesTo }) => appliesTo(member)) === reason
    )
      .map(({ id }) => id);
    return ids.length === 0
      ? []
      : `${capitalize(formatNodeIds(ids))} ${reason.texts[ids.length === 1 ? 0 : 1]}.`;
  });
}
