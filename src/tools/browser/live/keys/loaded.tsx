/**
 * Fetches one document of the key browser, and shows its progress or its failure. The document is
 * not polled, so that it does not change while the user reads or selects it.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { KeysFailure } from "../../../../core/wire/messages/live_keys.ts";
import { Notice } from "../../parts/notice.tsx";
import { formatTimeOfDay, TokenForm } from "../event_panels.tsx";
import { linkTo, type Route } from "../route.ts";
import { Name, PrefixForm } from "./navigation.tsx";
import { fetchFromNode } from "../fetch_from_node.ts";
import "./keys.css";

export interface KeysProps {
  readonly route: Route;
  readonly token: string;
  readonly setToken: (token: string) => void;
}

interface DocumentLoaderProps<Document> extends KeysProps {
  readonly path: string;
  readonly fields: Readonly<Record<string, string>>;
  /** Called only when the document or the route changes. */
  readonly render: (document: Document) => ComponentChildren;
}

interface Result<Document> {
  /** Identifies the request, so that the result of an earlier one is never shown. */
  readonly request: string;
  readonly atMs: number;
  readonly document: Document | KeysFailure;
}

/** Longer than the server's own limit. */
const TIMEOUT_MS = 20_000;

export function DocumentLoader<Document extends object>(
  { route, token, setToken, path, fields, render }: DocumentLoaderProps<Document>,
): JSX.Element {
  const address = `${path}?${new URLSearchParams(fields)}`;
  const [attempt, setAttempt] = useState(0);
  const request = JSON.stringify([address, token, attempt]);
  const [last, setLast] = useState<Result<Document> | null>(null);
  useEffect(() => {
    const end = new AbortController();
    void fetchDocument<Document>(address, token, end.signal).then((document) => {
      if (!end.signal.aborted) setLast({ request, atMs: Date.now(), document });
    });
    return () => end.abort();
  }, [request]);
  useEffect(() => void scrollTo(0, 0), [address]);
  const result = last?.request === request ? last : null;
  const content = useMemo(() => {
    if (result === null) return null;
    const { document } = result;
    return "code" in document ? <Failure failure={document} route={route} /> : render(document);
  }, [result, route]);
  if (result !== null && "code" in result.document && result.document.code === "unauthorized") {
    const { message, takesToken = false } = result.document;
    const props = { refusal: message, takesToken, token, onToken: setToken };
    return <TokenForm title="Keys, locks and jobs" commands={[]} {...props} />;
  }
  return (
    <div class="browser">
      <div class="row tools">
        <PrefixForm key={route.prefix} route={route} />
        <span role="status">
          {result === null ? "Loading…" : `Read at ${formatTimeOfDay(result.atMs)}`}
        </span>
        <button type="button" onClick={() => setAttempt(attempt + 1)}>Refresh</button>
      </div>
      {content}
    </div>
  );
}

async function fetchDocument<Document>(
  address: string,
  token: string,
  signal: AbortSignal,
): Promise<Document | KeysFailure> {
  try {
    const response = await fetchFromNode(address, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
      token,
    });
    if (response.headers.get("content-type")?.includes("json")) return await response.json();
    return { code: "unavailable", message: `The server responded with status ${response.status}` };
  } catch {
    return { code: "unavailable", message: "The server of this page is unreachable" };
  }
}

function Failure(
  { failure: { code, message, readable = [] }, route: { view } }: {
    readonly failure: KeysFailure;
    readonly route: Route;
  },
): JSX.Element {
  return (
    <Notice kind={code === "denied" || code === "no_store" ? "note" : "alarm"}>
      <p role="alert">{message}</p>
      {readable.length > 0 && (
        <>
          <p>You may read these prefixes:</p>
          <ul>
            {readable.map(({ id, label }) => (
              <li key={id}>
                <Name text={label} href={linkTo({ view, prefix: id })} />
              </li>
            ))}
          </ul>
        </>
      )}
    </Notice>
  );
}
