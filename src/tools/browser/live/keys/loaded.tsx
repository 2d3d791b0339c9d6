/**
 * Fetches one document with stored data, and shows its progress or its failure. The document is
 * not polled, so that it does not change while the user reads or selects it.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useContext, useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { KeysFailure } from "../../../../wire/pages/live_keys.ts";
import { Notice } from "../../parts/notice.tsx";
import { formatTimeOfDay, TokenForm } from "../panels/event_panels.tsx";
import { PageContext } from "../page_context.ts";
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
  /** Identifies the address and the token, so that the data of other ones is never shown. */
  readonly source: string;
  /** Identifies one request to `source`. */
  readonly request: string;
  /** The value of `SharedState.recoveries` at the start of the request. */
  readonly recoveries: number;
  readonly atMs: number;
  readonly document: Document | KeysFailure;
}

interface Loaded<Document> {
  /** Null while the request is running. */
  readonly atMs: number | null;
  /** During a refresh or a change of the page, this is still the previous document. */
  readonly document: Document | null;
  readonly failure: KeysFailure | null;
  readonly cancel: () => void;
}

interface LoadOptions {
  /** If false, Refresh does not fetch the document again. */
  readonly isRefreshed?: boolean;
  /** The URL parameter that selects a page of the document, such as `&skip=100`. */
  readonly page?: string;
}

/** Longer than the server's own limits. */
const TIMEOUT_MS = 65_000;

const CANCELLED: KeysFailure = { code: "cancelled", message: "The request was cancelled" };

/**
 * Fetches a document. It is fetched again if the user refreshes the view. If the cluster was
 * unavailable, it is also fetched again after the cluster has recovered.
 */
export function useDocument<Document extends object>(
  address: string,
  token: string,
  { isRefreshed = true, page = "" }: LoadOptions = {},
): Loaded<Document> {
  const { refreshes, recoveries } = useContext(PageContext);
  const [retries, setRetries] = useState(0);
  const source = JSON.stringify([address, token]);
  const request = JSON.stringify([source, page, retries, isRefreshed && refreshes]);
  const [last, setLast] = useState<Result<Document> | null>(null);
  const end = useMemo(() => new AbortController(), [request]);
  const finish = (document: Document | KeysFailure) => {
    if (!end.signal.aborted) setLast({ source, request, recoveries, atMs: Date.now(), document });
    end.abort();
  };
  useEffect(() => {
    void fetchDocument<Document>(address + page, token, end.signal).then(finish);
    return () => end.abort();
  }, [request]);
  const current = last?.request === request ? last : null;
  const failure = current && "code" in current.document ? current.document : null;
  const isOutdated = failure?.code === "unavailable" && current?.recoveries !== recoveries;
  useEffect(() => {
    if (isOutdated) setRetries(retries + 1);
  }, [isOutdated, request]);
  return {
    atMs: current?.atMs ?? null,
    document: last?.source === source && !("code" in last.document) ? last.document : null,
    failure,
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
  // The browser restores the position after Back too early, while the document is still loading.
  const savePosition = () => history.replaceState({ scrollY }, "");
  useLayoutEffect(() => void scrollTo(0, history.state?.scrollY ?? 0), [address, !document]);
  const content = useMemo(() => document && render(document), [document, route]);
  if (failure?.code === "unauthorized") {
    return <Unauthorized title="Keys, locks and jobs" failure={failure} {...props} />;
  }
  return (
    <div class="browser" onClick={savePosition}>
      <div class="row tools">
        <PrefixForm route={route} />
        <LoadStatus {...loaded} />
        <RefreshButton />
      </div>
      {failure ? <Failure {...failure} view={route.view} /> : content}
      {failure?.code === "invalid" && <a href={listLink(route)}>Open the list</a>}
    </div>
  );
}

/** Links to the first page of the list that contains the route's key or prefix. */
function listLink({ view, key, prefix }: Route): string {
  const id = key || prefix;
  return linkTo({ view, prefix: id.slice(0, id.lastIndexOf("/") + 1) });
}

/** Shows when a document was read, or a button that cancels its request. */
export function LoadStatus({ atMs, failure, cancel }: Loaded<object>): JSX.Element {
  const isLoading = atMs === null;
  return (
    <div class="row load-status">
      <span role="status">
        {isLoading ? "Loading…" : !failure && `Read at ${formatTimeOfDay(atMs)}`}
      </span>
      {isLoading && <button type="button" onClick={cancel}>Cancel</button>}
    </div>
  );
}

/** Reads all panels of the view again. A double click counts as one click. */
export function RefreshButton(): JSX.Element {
  const { refresh } = useContext(PageContext);
  return (
    <button type="button" class="refresh" onClick={({ detail }) => detail <= 1 && refresh()}>
      Refresh
    </button>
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
