/**
 * The long-poll loop with which the live page fetches the cluster state. The server responds as
 * soon as it has a new view.
 *
 * @module
 */
import type { LiveView } from "../../../core/wire/messages/live_view.ts";

/** The delay before the next request after a failure or an unchanged view. */
const PAUSE_MS = 250;
/** Faster updates would not be visible to the user. */
const PAUSE_MS_MIN = 50;
const ANSWER_MS_MAX = 3_000;

export interface FollowViewOptions {
  /** The URL of `/live`, either absolute or relative to the page. */
  readonly address: string;
  /** The access token for events and keys, or "" if there is none. */
  readonly token: string;
  readonly signal: AbortSignal;
  /** Awaited before each request, so that a background tab adds no load to the cluster. */
  readonly untilSeen: () => Promise<void>;
  readonly answered: (view: LiveView) => void;
  readonly failed: () => void;
}

export async function followView(options: FollowViewOptions): Promise<void> {
  const { signal, untilSeen, answered, failed } = options;
  let look = 0;
  while (!signal.aborted) {
    await untilSeen();
    const askedMs = performance.now();
    let pauseMs = PAUSE_MS;
    try {
      const view = await ask(options, look);
      // Rendering takes time, so defer the callback and let the next request start first.
      setTimeout(answered, 0, view);
      if (view.look !== look) pauseMs = askedMs + PAUSE_MS_MIN - performance.now();
      look = view.look;
    } catch {
      if (signal.aborted) return;
      failed();
    }
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

async function ask(
  { address, token, signal }: FollowViewOptions,
  look: number,
): Promise<LiveView> {
  const answer = await fetch(`${address}?after=${look}`, {
    signal: AbortSignal.any([signal, AbortSignal.timeout(ANSWER_MS_MAX)]),
    cache: "no-store",
    headers: token === "" ? {} : { authorization: `Bearer ${token}` },
  });
  if (!answer.ok) throw new Error(`The server responded with status ${answer.status}`);
  return await answer.json();
}
