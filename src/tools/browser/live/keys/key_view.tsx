/**
 * Shows one key: its value, its expiry and its history.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LiveItem, LiveKey, ShownValue } from "../../../../wire/pages/live_keys.ts";
import { CopyButton } from "../../parts/command.tsx";
import { Panel } from "../../parts/panel.tsx";
import { REMOVALS } from "../panels/event_panels.tsx";
import { formatSize, formatTimeIn } from "../quantities.ts";
import { linkTo, type Route } from "../route.ts";
import { formatJson } from "./format_json.ts";
import { DocumentLoader, type KeysProps } from "./loaded.tsx";
import { Table } from "./locks_view.tsx";
import { Breadcrumbs } from "./navigation.tsx";

export function KeyView(props: KeysProps): JSX.Element {
  const { route } = props;
  const { key, before } = route;
  const render = (document: LiveKey) => (
    <div class="halves">
      <section class="panel" aria-label="Key">
        <Breadcrumbs trail={document.trail} />
        <h2 class="name title" tabIndex={0}>{document.name}</h2>
        {document.item === null
          ? <p class="none">This key does not exist.</p>
          : <Item {...document.item} />}
      </section>
      <History document={document} route={route} />
    </div>
  );
  return <DocumentLoader {...props} path="live/key" fields={{ key, before }} render={render} />;
}

function Item(item: LiveItem): JSX.Element {
  const { value, revision, createRevision, version, expiresInMs, leaseId } = item;
  const facts: [string, string][] = [
    ["Expires", expiresInMs === null ? "Never" : formatTimeIn(expiresInMs)],
    ["Size", formatSize(value.bytes)],
    ["Revision", String(revision)],
    ["Created at revision", String(createRevision)],
    ["Version", String(version)],
  ];
  if (leaseId !== null) facts.splice(1, 0, ["Lease", String(leaseId)]);
  return (
    <>
      <dl class="facts">
        {facts.map(([name, text]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      <Value {...value} />
    </>
  );
}

export function Value({ text, bytes, isTruncated, isEscaped }: ShownValue): JSX.Element {
  if (bytes === 0) return <i>empty value</i>;
  return (
    <>
      <div class="copyable">
        <pre class="name stored" tabIndex={0}>{formatJson(text)}</pre>
        {!isTruncated && !isEscaped && <CopyButton text={text} label="Copy the value" />}
      </div>
      {isEscaped && <small>Bytes that are not text are shown as \xNN.</small>}
      {isTruncated && <small>Only the start of this {formatSize(bytes)} value is shown.</small>}
    </>
  );
}

function History(
  { document: { history, more, keptFrom }, route }: {
    readonly document: LiveKey;
    readonly route: Route;
  },
): JSX.Element {
  const older = linkTo({ ...route, before: String(history.at(-1)?.revision) });
  const emptyText = `No ${route.before === "" ? "" : "older "}change is recorded.`;
  return (
    <Panel title="History" class="history">
      <Table columns={["Revision", "Value"]} emptyText={emptyText}>
        {history.map(({ revision, operation, value }) => (
          <tr key={revision}>
            <th scope="row">{revision}</th>
            <td>{operation === "put" ? <Value {...value!} /> : <i>{REMOVALS[operation]}</i>}</td>
          </tr>
        ))}
      </Table>
      {!more && keptFrom !== null && (
        <p class="none">The store no longer has the changes before revision {keptFrom}.</p>
      )}
      <p class="row pages">
        {route.before !== "" && <a href={linkTo({ ...route, before: "" })}>Newest</a>}
        {more && <a href={older} data-focus="next">Older</a>}
      </p>
    </Panel>
  );
}
