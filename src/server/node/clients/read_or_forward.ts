/**
 * Runs a call on this follower if possible, and otherwise on the leader. A late read runs on both,
 * and the first reply wins, because the leader's reads wait while it replicates a large commit. Each
 * node confirms its own attempt, so either reply is correct.
 *
 * @module
 */
import type { LateReadListener } from "../../../wire/messages/hello.ts";

interface Attempts {
  /** Returns or resolves with null if the leader must run the call. */
  readLocally(onLate: LateReadListener): Promise<Uint8Array | null> | null;
  forward(signal: AbortSignal | undefined): Promise<Uint8Array>;
}

/**
 * Runs a read locally, and forwards it if the local attempt gives no reply. The local attempt can
 * also start the forwarding early. The first reply is then used, and the other attempt is
 * cancelled.
 */
export function readOrForward(
  { readLocally, forward }: Attempts,
  signal: AbortSignal | undefined,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    let forwarded: AbortController | null = null;
    const cancelForwarded = (): void => forwarded?.abort();
    const local = readLocally((cancelLocal) => {
      forwarded = new AbortController();
      signal?.addEventListener("abort", cancelForwarded);
      forward(forwarded.signal).then(resolve, reject).finally(() => {
        signal?.removeEventListener("abort", cancelForwarded);
        cancelLocal();
      });
    });
    const onLocalReply = (reply: Uint8Array | null): void => {
      if (reply !== null) {
        resolve(reply);
        cancelForwarded();
      } else if (forwarded === null) forward(signal).then(resolve, reject);
    };
    if (local === null) return onLocalReply(null);
    local.then(onLocalReply, (error) => {
      reject(error);
      cancelForwarded();
    });
  });
}
