/**
 * A hook that polls the page's server for the cluster state while the browser tab is visible.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { followView } from "./follow_view.ts";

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
    void followView({
      // A relative URL also works behind a proxy that serves the page under another path.
      address: "live",
      token,
      signal: end.signal,
      untilVisible,
      onView: (view) => {
        if (end.signal.aborted) return;
        setFeed({ newest: take(view), sentToken: token, isUnreachable: false });
      },
      onError: () => setFeed((feed) => ({ ...feed, isUnreachable: true })),
    });
    return () => end.abort();
  }, [token]);
  return feed;
}

export async function untilVisible(): Promise<void> {
  while (document.hidden) {
    await new Promise((resolve) =>
      document.addEventListener("visibilitychange", resolve, { once: true })
    );
  }
}
