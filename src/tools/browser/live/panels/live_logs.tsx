/**
 * Shows the logs of the nodes side by side, and explains why any log is missing.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LiveView } from "../../../../wire/pages/live_view.ts";
import { Logs } from "../../parts/logs.tsx";
import { Panel } from "../../parts/panel.tsx";
import type { Picture } from "../../parts/picture.ts";
import { explainMissingLogs } from "./missing_logs.ts";

interface LiveLogsProps {
  readonly view: LiveView;
  readonly picture: Picture;
  readonly entriesPerBox: number;
}

export function LiveLogs({ view, picture, entriesPerBox }: LiveLogsProps): JSX.Element {
  const shown = picture.nodes.filter(({ entries }) => entries.length > 0);
  const { witness } = view;
  return (
    <Panel title="Raft logs" class="log">
      {shown.length > 0 && (
        <Logs picture={{ ...picture, nodes: shown }} entriesPerBox={entriesPerBox} />
      )}
      {witness && <p class="none">Node {witness.id}, the witness: {witness.doing}.</p>}
      {explainMissingLogs(view, picture).map((reason) => <p key={reason} class="none">{reason}</p>)}
    </Panel>
  );
}
