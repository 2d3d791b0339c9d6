/**
 * Shows a typed state machine: its timers and effects, and its state if that is small.
 *
 * A _typed state machine_ is one that the application defines in TypeScript. An _effect_ is an
 * action outside the cluster that a command has requested, such as sending an email.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { LiveState } from "../../../../wire/pages/live_data.ts";
import { Command } from "../../parts/command.tsx";
import { Panel } from "../../parts/panel.tsx";
import { Value } from "../keys/key_view.tsx";
import { Failure, LoadStatus, RefreshButton, Unauthorized, useDocument } from "../keys/loaded.tsx";
import { type DataProps, RowsPanel } from "./rows_panel.tsx";

export function StateView(props: DataProps): JSX.Element {
  const { token, route, toCommand } = props;
  const loaded = useDocument<LiveState>("live/state", token);
  const { document, failure } = loaded;
  // `document` is the server's response, or null. The page renders several times per second, so the
  // state is formatted only once for each response.
  const state = useMemo(() => document && <State {...document} />, [document]);
  if (failure?.code === "unauthorized") {
    return <Unauthorized title="State" failure={failure} {...props} />;
  }
  return (
    <div class="browser data">
      <div class="row tools">
        <RefreshButton />
      </div>
      <RowsPanel
        title="Timers and effects"
        token={token}
        path="live/work"
        route={route}
        emptyText="No timer or effect is pending or has failed."
      >
        <Command text={toCommand("raft work ls")} />
        <Command text={toCommand("raft work retry ID")} />
      </RowsPanel>
      <Panel
        title="State"
        command={toCommand("raft export")}
        actions={<LoadStatus {...loaded} />}
      >
        {failure ? <Failure {...failure} /> : state}
      </Panel>
    </div>
  );
}

function State({ json }: LiveState): JSX.Element {
  if (json === null) {
    // The enclosing panel shows the command.
    return <p class="none">The state is too large for this page. This command prints it:</p>;
  }
  const bytes = new TextEncoder().encode(json).length;
  return <Value text={json} bytes={bytes} isTruncated={false} isEscaped={false} />;
}
