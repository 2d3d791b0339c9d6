/**
 * Builds the notes that explain why the live page shows no log for a member.
 *
 * @module
 */
import type { LiveMember, LiveView } from "../../../../wire/pages/live_view.ts";
import type { Picture } from "../../parts/picture.ts";
import { capitalize, nodesText } from "../../../incident/report/wording.ts";

/** Returns one sentence for each reason why a member's log is not shown. */
export function explainMissingLogs(view: LiveView, { nodes }: Pick<Picture, "nodes">): string[] {
  const empty = nodes.filter(({ entries }) => entries.length === 0).map(({ id }) => id);
  // The log of the witness is empty in a healthy cluster.
  const missing = view.members.filter(({ id }) => empty.includes(id) && id !== view.witness?.id);
  const unreachable = missing.filter(({ status }) => status === null);
  const responding = missing.filter(({ status }) => status !== null);
  return [
    ...sentenceAbout(unreachable, "not responded since this page was opened"),
    ...sentenceAbout(responding, "no entries yet"),
  ];
}

/** Returns a sentence such as "Nodes 1 and 2 have no entries yet", or none for an empty list. */
function sentenceAbout(members: readonly LiveMember[], predicate: string): string[] {
  if (members.length === 0) return [];
  const subject = capitalize(nodesText(members.map(({ id }) => id)));
  return [`${subject} ${members.length === 1 ? "has" : "have"} ${predicate}.`];
}
