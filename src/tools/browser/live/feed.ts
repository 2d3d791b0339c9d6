/**
 * A hook that polls the page's server for the cluster state while the browser tab is visible.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import { followView } from "./follow_view.ts";

/** The current result of the polling. */
export interface Feed<T> {
  /** The value derived from the latest response, or null before the first response. */
  readonly newest: T | null;
  /** True if the last request to the server failed. */
  readonly isSilent: boolean;
}

/**
 * Polls `/live` and returns the latest result.
 *
 * @param token The access token for events and keys, or "" if there is none.
 * @param take Converts each response to the value that is rendered.
 */
export function useFeed<T>(token: string, take: (view: LiveView) => T): Feed<T> {
  const [feed, setFeed] = useState<Feed<T>>({ newest: null, isSilent: false });
  useEffect(() => {
    const end = new AbortController();
    void followView({
      // Use a relative URL, so that the page works behind a proxy that serves it under another
      // path.
      address: "live",
      token,
      signal: end.signal,
      untilSeen,
      answered: (view) => {
        if (!end.signal.aborted) setFeed({ newest: take(view), isSilent: false });
      },
      failed: () => setFeed(({ newest }) => ({ newest, isSilent: true })),
    });
    return () => end.abort();
  }, [token]);
  return feed;
}

/** Resolves when the browser tab is visible. */
async function untilSeen(): Promise<void> {
  while (document.hidden) {
    await new Promise((resolve) =>
      document.addEventListener("visibilitychange", resolve, { once: true })
    );
  }
}
