/**
 * A hook that polls the page's server for the cluster state while the browser tab is visible.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { fetchFromNode } from "./fetch_from_node.ts";

/** The delay before the next request after a failure or an unchanged view. */
const PAUSE_MS = 250;
/** Faster updates would not be visible to the user. */
const PAUSE_MS_MIN = 50;
const TIMEOUT_MS = 3_000;

export interface Feed<T> {
  readonly newest: T | null;
  /** The token with which `newest` was requested. */
  readonly sentToken: string;
  /** True if the last request to the server failed. */
  readonly isUnreachable: boolean;
}

/** Polls `/live`. `take` converts each response to the value that is rendered. */
export function useFeed<T>(token: string, take: (view: LiveView) => T): Feed<T> {
  const [feed, setFeed] = useState<Feed<T>>({ newest: null, sentToken: "", isUnreachable: false });
  useEffect(() => {
    const end = new AbortController();
    void followView(token, end.signal, (view) => {
      if (end.signal.aborted) return;
      if (view === null) setFeed((feed) => ({ ...feed, isUnreachable: true }));
      else setFeed({ newest: take(view), sentToken: token, isUnreachable: false });
    });
    return () => end.abort();
  }, [token]);
  return feed;
}

/** Reports each view until `signal` is aborted. Reports null for a failed request. */
async function followView(
  token: string,
  signal: AbortSignal,
  report: (view: LiveView | null) => void,
): Promise<void> {
  let look = 0;
  while (!signal.aborted) {
    await untilVisible();
    const startMs = performance.now();
    const view = await fetchView(look, token, signal).catch(() => null);
    // Rendering takes time, so defer the report and let the next request start first.
    setTimeout(report, 0, view);
    const isNew = view !== null && view.look !== look;
    const pauseMs = isNew ? startMs + PAUSE_MS_MIN - performance.now() : PAUSE_MS;
    look = view?.look ?? look;
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** The server responds as soon as it has a view that is newer than number `look`. */
async function fetchView(look: number, token: string, signal: AbortSignal): Promise<LiveView> {
  // A relative URL also works behind a proxy that serves the page under another path.
  const response = await fetchFromNode(`live?after=${look}`, {
    signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    token,
  });
  if (!response.ok) throw new Error(`The server responded with status ${response.status}`);
  return await response.json();
}

/** Awaited before each request, so that a background tab adds no load to the cluster. */
export async function untilVisible(): Promise<void> {
  while (document.hidden) {
    await new Promise((resolve) =>
      document.addEventListener("visibilitychange", resolve, { once: true })
    );
  }
}
