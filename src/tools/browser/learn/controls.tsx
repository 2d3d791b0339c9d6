/**
 * The tutorial's controls for the selected node and for the network.
 *
 * @module
 */
import type { JSX } from "preact";
import { Panel } from "../parts/panel.tsx";
import { healAction, nodeActions, perform, sendAction, type UserAction } from "./user_actions.ts";
import { Key } from "../parts/keys.tsx";
import type { OpenSession } from "./use_session.ts";

/** Keeps commands short enough to be readable in the drawing of a log. */
const COMMAND_LENGTH_MAX = 12;

function ActionButton(
  { control, session, updateSession }: OpenSession & { readonly control: UserAction },
): JSX.Element {
  return (
    <button
      type="button"
      aria-keyshortcuts={control.key}
      // Unlike `disabled`, `aria-disabled` lets the button keep the keyboard focus.
      aria-disabled={control.actionOf(session) === null}
      onClick={() => updateSession((session) => perform(control, session))}
    >
      {control.labelOf(session)}
      <Key name={control.key} />
    </button>
  );
}

function CommandForm({ session, updateSession }: OpenSession): JSX.Element {
  return (
    <form
      class="row"
      onSubmit={(event) => {
        event.preventDefault();
        updateSession((session) => perform(sendAction, session));
      }}
    >
      <input
        type="text"
        aria-label="Command"
        maxLength={COMMAND_LENGTH_MAX}
        value={session.command}
        required
        onInput={({ currentTarget }) =>
          updateSession((session) => session.draftCommand = currentTarget.value)}
      />
      <button type="submit" aria-keyshortcuts={sendAction.key}>
        {sendAction.labelOf(session)}
        <Key name={sendAction.key} />
      </button>
    </form>
  );
}

function SplitForm({ session, updateSession }: OpenSession): JSX.Element {
  return (
    <details>
      <summary>Partition the network</summary>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          const nodes = new FormData(event.currentTarget).getAll("side").map(Number);
          updateSession((session) => session.act({ type: "split", nodes }));
        }}
      >
        <fieldset class="row">
          <legend>Nodes on one side</legend>
          {session.facts.picture.nodes.map(({ id }) => (
            <label key={id}>
              <input type="checkbox" name="side" value={id} /> {id}
            </label>
          ))}
        </fieldset>
        <button type="submit">Partition</button>
      </form>
    </details>
  );
}

export function Controls(props: OpenSession): JSX.Element {
  const { session } = props;
  const role = session.facts.picture.nodes.find(({ id }) => id === session.node)?.role;
  const hasSpares = session.tape.scenario.spares > 0;
  return (
    <Panel class="controls" title={`Node ${session.node}${role === "leader" ? ", leader" : ""}`}>
      <CommandForm {...props} />
      <div class="row">
        {nodeActions.filter(({ key }) =>
          key !== "M" || hasSpares
        ).map((control) => <ActionButton key={control.key} control={control} {...props} />)}
      </div>
      <div class="row">
        <ActionButton control={healAction} {...props} />
      </div>
      <SplitForm key={session.lesson.id} {...props} />
    </Panel>
  );
}
