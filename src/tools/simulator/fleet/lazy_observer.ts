/**
 * An observer for a node that may start before its cluster is known. Each cluster has its own
 * checkers, so the real observer is created lazily.
 */
import type { NodeStart, RaftObserver } from "../../../core/driver/observer.ts";
import type { TappedObserver } from "../cluster/tapped_observer.ts";

/**
 * Returns an observer that forwards its calls to the result of `create`. `create` returns null
 * while the cluster is unknown. The node's log is empty during that time.
 */
export function lazyObserver(create: () => TappedObserver | null): RaftObserver {
  let observer: TappedObserver | null = null;
  let missed: NodeStart | null = null;
  const target = (): TappedObserver | null => {
    observer ??= create();
    if (observer !== null && missed !== null) {
      observer.openedEmpty(missed);
      missed = null;
    }
    return observer;
  };
  return {
    opened: async (start) => {
      missed = null;
      if (target() === null) missed = start;
      else await observer!.opened(start);
    },
    appended: (batch) => target()?.appended(batch),
    truncated: (index) => target()?.truncated(index),
    syncing: () => target()?.syncing() ?? (() => {}),
    receiving: (request) => target()?.receiving(request),
    installed: (meta) => target()?.installed(meta),
    committed: (index, term) => target()?.committed(index, term),
    applying: (header, payload) => target()?.applying(header, payload),
    roleChanged: (state) => target()?.roleChanged(state),
    alarmed: (alarm, kind) => target()?.alarmed(alarm, kind),
    sentMessage: (message, to) => target()?.sentMessage(message, to),
    sentEntries: (message) => target()?.sentEntries(message),
  };
}
