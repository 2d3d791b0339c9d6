/**
 * The long poll for the cluster's state, as the live page does it. The server answers as soon as it
 * knows something new.
 *
 * @module
 */
import type { LiveView } from "../../../core/wire/messages/live_view.ts";

/** Before it is asked again, where it has nothing new or does not answer. */
const PAUSE_MS = 250;
/** From one question to the next otherwise, at least: eyes do not follow more. */
const PAUSE_MS_MIN = 50;
/** A server that says nothing for so long is asked anew. */
const ANSWER_MS_MAX = 3_000;

/** Whom to ask, and who hears of it. */
export interface FollowViewOptions {
  /** Where `/live` is, from the page or as a whole address. */
  readonly address: string;
  /** Opens what not everybody may see; empty without one. */
  readonly token: string;
  /** Ends it. */
  readonly signal: AbortSignal;
  /** Resolves while somebody looks: a tab in the background costs the cluster nothing. */
  readonly untilSeen: () => Promise<void>;
  /** Called with each answer. */
  readonly answered: (view: LiveView) => void;
  /** Called where there was none. */
  readonly failed: () => void;
}

/** Resolves once `signal` has ended it. */
export async function followView(options: FollowViewOptions): Promise<void> {
  const { signal, untilSeen, answered, failed } = options;
  let look = 0;
  while (!signal.aborted) {
    await untilSeen();
    const askedMs = performance.now();
    let pauseMs = PAUSE_MS;
    try {
      const view = await ask(options, look);
      // That takes a while: meanwhile the next question is on its way.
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
