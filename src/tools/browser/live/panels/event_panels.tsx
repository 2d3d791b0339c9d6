/**
 * The panels for cluster events and key changes, and the token form that replaces them if the
 * viewer is not authorized.
 *
 * @module
 */
import type { JSX } from "preact";
import { useContext, useState } from "preact/hooks";
import type { LiveChange, LiveEvent } from "../../../../wire/pages/live_view.ts";
import { Command } from "../../parts/command.tsx";
import { Panel } from "../../parts/panel.tsx";
import { PageContext } from "../page_context.ts";
import "./event_panels.css";

const LINES_MAX = 10;
const DAY_MS = 86_400_000;

export function Events(
  { events, command }: { readonly events: readonly LiveEvent[]; readonly command: string },
): JSX.Element {
  return (
    <Panel title="Events" command={command} class="events">
      <ol>
        {events.slice(-LINES_MAX).reverse().map(({ key, atMs, name, message }) => (
          <li key={key} class={name}>
            <time dateTime={new Date(atMs).toISOString()}>{formatTimeOfDay(atMs)}</time>
            <span>{message}</span>
          </li>
        ))}
      </ol>
    </Panel>
  );
}

export function Changes(
  { changes, command }: { readonly changes: readonly LiveChange[]; readonly command: string },
): JSX.Element {
  return (
    <Panel title="Changed keys" command={command} class="changes">
      {changes.length === 0
        ? <p class="none">No key has changed since this page was opened.</p>
        : (
          <ol>
            {changes.slice(-LINES_MAX).reverse().map(({ revision, operation, key, value }) => (
              <li key={`${revision} ${key}`}>
                <small>{revision.toLocaleString("en")}</small>
                <code title={key}>{key}</code>
                {operation === "put"
                  ? <code class="value" title={value ?? ""}>{value}</code>
                  : <i>{REMOVALS[operation]}</i>}
              </li>
            ))}
          </ol>
        )}
    </Panel>
  );
}

export const REMOVALS = { delete: "deleted", expire: "expired" } as const;

interface TokenFormProps {
  /** The name of the hidden data, which the CLI `commands` also show. */
  readonly title: string;
  readonly commands: readonly string[];
  readonly refusal: string;
  readonly takesToken: boolean;
  /** The token to which `refusal` responds, or "". */
  readonly token: string;
  readonly onToken: (token: string) => void;
}

export function TokenForm(props: TokenFormProps): JSX.Element {
  const { title, commands, refusal, takesToken, token, onToken } = props;
  const [typed, setTyped] = useState("");
  const { command } = useContext(PageContext);
  const source = command ? `the link that raft ${command} printed` : "the --http-token file";
  const prompt = token === "" ? "You need a token to see this data" : "This token was rejected";
  return (
    <Panel title={title} class="token">
      <p>{takesToken ? prompt : refusal}.</p>
      {takesToken && (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            onToken(typed.trim());
          }}
        >
          <label>
            <span>Token (from {source})</span>
            <input
              type="password"
              data-focus="token"
              autocomplete="current-password"
              required
              value={typed}
              onInput={({ currentTarget }) => setTyped(currentTarget.value)}
            />
          </label>
          <button type="submit" class="main" data-focus="unlock">Unlock</button>
        </form>
      )}
      {commands.length > 0 && <p>Or use a terminal:</p>}
      {commands.map((command) => <Command key={command} text={command} />)}
    </Panel>
  );
}

/** Formats the time of day. Includes the date if the time is at least 24 hours ago. */
export function formatTimeOfDay(atMs: number): string {
  const date = new Date(atMs);
  const time = date.toLocaleTimeString("en-GB");
  return Date.now() - atMs < DAY_MS
    ? time
    : `${date.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${time}`;
}
