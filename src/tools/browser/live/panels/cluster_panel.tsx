/**
 * The animated drawing of the cluster, with the details of the selected node.
 *
 * @module
 */
import type { JSX } from "preact";
import { Panel } from "../../parts/panel.tsx";
import { Ring } from "../../parts/ring/ring.tsx";
import { NodeDetails } from "./node_details.tsx";
import type { PageState } from "../observer.ts";
import { withEndpoints } from "../situation.ts";

interface ClusterPanelProps {
  readonly state: PageState;
  readonly selected: number | null;
  readonly setSelected: (id: number | null) => void;
}

export function ClusterPanel(
  { state: { view, picture }, selected, setSelected }: ClusterPanelProps,
): JSX.Element {
  return (
    <Panel title="The cluster" command={withEndpoints("raft status", view)} class="cluster">
      <Ring
        picture={picture}
        selected={selected}
        onSelect={(id) => setSelected(id === selected ? null : id)}
        now={() => performance.now()}
      />
      {selected === null
        ? <p class="hint">Select a node to see its details.</p>
        : <NodeDetails view={view} id={selected} />}
    </Panel>
  );
}
