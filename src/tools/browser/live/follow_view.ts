/**
 * The long-poll loop with which the live page fetches the cluster state. The server responds as
 * soon as it has a new view.
 *
 * @module
 */
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { fetchFromNode } from "./fetch_from_node.ts";

/** The delay before the next request after a failure or an unchanged view. */
const PAUSE_MS = 250;
/** Faster updates would not be visible to the user. */
const PAUSE_MS_MIN = 50;
const TIMEOUT_MS = 3_000;

export interface FollowViewOptions {
  /** The URL of `/live`, either absolute or relative to the page. */
  readonly address: string;
  /** The access token for events and keys, or "" if there is none. */
  readonly token: string;
  readonly signal: AbortSignal;
  /** Awaited before each request, so that a background tab adds no load to the cluster. */
  readonly untilVisible: () => Promise<void>;
  readonly onView: (view: LiveView) => void;
  readonly onError: () => void;
}

/** Polls the cluster view while the page is visible, until `signal` is aborted. */
export async function followView(options: FollowViewOptions): Promise<void> {
  const { signal, untilVisible, onView, onError } = options;
  let look = 0;
  while (!signal.aborted) {
    await untilVisible();
    const startMs = performance.now();
    let pauseMs = PAUSE_MS;
    try {
      const view = await fetchView(options, look);
      // Rendering takes time, so defer the callback and let the next request start first.
      setTimeout(onView, 0, view);
      if (view.look !== look) pauseMs = startMs + PAUSE_MS_MIN - performance.now();
      look = view.look;
    } catch {
      if (signal.aborted) return;
      onError();
    }
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

async function fetchView(
  { address, token, signal }: FollowViewOptions,
  look: number,
): Promise<LiveView> {
  const response = await fetchFromNode(`${address}?after=${look}`, {
    signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    token,
  });
  if (!response.ok) throw new Error(`The server responded with status ${response.status}`);
  return await response.json();
}
