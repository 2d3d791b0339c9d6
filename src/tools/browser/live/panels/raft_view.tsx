/**
 * The view that shows the protocol at work: messages, logs and the load of the last two minutes.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ClusterPanel } from "./cluster_panel.tsx";
import { Notes, Problems } from "./headline.tsx";
import { LiveLogs } from "./live_logs.tsx";
import { Numbers } from "./numbers.tsx";
import type { PageState } from "../observer.ts";
import { otherNotes, withEndpoints } from "../situation.ts";

export function RaftView({ state }: { readonly state: PageState }): JSX.Element {
  const { view, picture, samples, entriesPerBox, situation } = state;
  const [selected, setSelected] = useState<number | null>(null);
  return (
    <div class="parts">
      <div class="column">
        <ClusterPanel {...{ state, selected, setSelected }} />
      </div>
      <div class="column">
        <LiveLogs {...{ view, picture, entriesPerBox }} />
        <Problems {...situation} />
        <Notes notes={otherNotes(view)} />
        <Numbers samples={samples} selected={selected} command={withEndpoints("raft top", view)} />
      </div>
    </div>
  );
}
