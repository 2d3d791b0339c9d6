/**
 * Fetches one document with stored data, and shows its progress or its failure. The document is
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

interface Loaded<Document> {
  /** The first three fields are null while the request is running. */
  readonly atMs: number | null;
  readonly document: Document | null;
  readonly failure: KeysFailure | null;
  readonly refresh: () => void;
  readonly cancel: () => void;
}

/** Longer than the server's own limits. */
const TIMEOUT_MS = 65_000;

const CANCELLED: KeysFailure = { code: "cancelled", message: "The request was cancelled" };

export function useDocument<Document extends object>(
  address: string,
  token: string,
): Loaded<Document> {
  const [attempt, setAttempt] = useState(0);
  const request = JSON.stringify([address, token, attempt]);
  const [last, setLast] = useState<Result<Document> | null>(null);
  const end = useMemo(() => new AbortController(), [request]);
  const finish = (document: Document | KeysFailure) => {
    if (!end.signal.aborted) setLast({ request, atMs: Date.now(), document });
    end.abort();
  };
  useEffect(() => {
    void fetchDocument<Document>(address, token, end.signal).then(finish);
    return () => end.abort();
  }, [request]);
  const { atMs = null, document = null } = last?.request === request ? last : {};
  return {
    atMs,
    ...(document && "code" in document
      ? { document: null, failure: document }
      : { document, failure: null }),
    refresh: () => setAttempt(attempt + 1),
    cancel: () => finish(CANCELLED),
  };
}

export function DocumentLoader<Document extends object>(
  { path, fields, render, ...props }: DocumentLoaderProps<Document>,
): JSX.Element {
  const { route, token } = props;
  const address = `${path}?${new URLSearchParams(fields)}`;
  const loaded = useDocument<Document>(address, token);
  const { document, failure } = loaded;
  useEffect(() => void scrollTo(0, 0), [address]);
  const content = useMemo(() => document && render(document), [document, route]);
  if (failure?.code === "unauthorized") {
    return <Unauthorized title="Keys, locks and jobs" failure={failure} {...props} />;
  }
  return (
    <div class="browser">
      <LoadStatus {...loaded}>
        <PrefixForm key={route.prefix} route={route} />
      </LoadStatus>
      {failure ? <Failure {...failure} view={route.view} /> : content}
    </div>
  );
}

export function LoadStatus(
  { atMs, failure, refresh, cancel, children }: Loaded<object> & {
    readonly children?: JSX.Element;
  },
): JSX.Element {
  const isLoading = atMs === null;
  return (
    <div class="row tools">
      {children}
      <span role="status">
        {isLoading ? "Loading…" : !failure && `Read at ${formatTimeOfDay(atMs)}`}
      </span>
      <button type="button" onClick={isLoading ? cancel : refresh}>
        {isLoading ? "Cancel" : "Refresh"}
      </button>
    </div>
  );
}

export function Unauthorized(
  props: KeysProps & { readonly title: string; readonly failure: KeysFailure },
): JSX.Element {
  const { title, token, setToken, failure: { message, takesToken = false } } = props;
  return (
    <TokenForm
      commands={[]}
      refusal={message}
      onToken={setToken}
      {...{ title, token, takesToken }}
    />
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
    if (response.status === 414 || response.status === 431) {
      return { code: "invalid", message: "The request is too long for this page: use a terminal" };
    }
    if (response.headers.get("content-type")?.includes("json")) return await response.json();
    return { code: "unavailable", message: `The server responded with status ${response.status}` };
  } catch {
    return { code: "unavailable", message: "The server of this page is unreachable" };
  }
}

export function Failure(
  { code, message, readable = [], view = "" }: KeysFailure & { readonly view?: string },
): JSX.Element {
  return (
    <Notice kind={["denied", "no_store", "cancelled"].includes(code) ? "note" : "alarm"}>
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
