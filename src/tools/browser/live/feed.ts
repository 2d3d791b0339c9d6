/**
 * The feed of the cluster's state from the server of the page, for as long as somebody looks.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import { followView } from "./follow_view.ts";

/** What came of asking. */
export interface Feed<T> {
  /** What was made of the newest answer; null before the first. */
  readonly newest: T | null;
  /** Whether the server did not answer the last question. */
  readonly isSilent: boolean;
}

/**
 * @param token Opens what not everybody may see; empty without one.
 * @param take Makes of each answer what is drawn.
 */
export function useFeed<T>(token: string, take: (view: LiveView) => T): Feed<T> {
  const [feed, setFeed] = useState<Feed<T>>({ newest: null, isSilent: false });
  useEffect(() => {
    const end = new AbortController();
    void followView({
      // A relative address works behind a proxy that has the page elsewhere.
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

/** Waits until somebody looks at the tab. */
async function untilSeen(): Promise<void> {
  while (document.hidden) {
    await new Promise((resolve) =>
      document.addEventListener("visibilitychange", resolve, { once: true })
    );
  }
}
