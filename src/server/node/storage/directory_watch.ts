/**
 * A periodic check that the data directory of a running node is still where it was. What is open is
 * written on wherever it is, and succeeds: all that is acknowledged would be gone with the process,
 * or with the next start. So the node takes no more writes until the directory is back. It does not
 * end: what it holds in memory may be all that is left.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Running, ThisNode } from "../this_node.ts";

/** How often it looks, in milliseconds. */
const LOOK_MS = 1_000;

/** Reports each change to the driver, until the node has stopped. */
export function watchDirectory({ clock, directory, stopped }: ThisNode, { driver }: Running): void {
  const place = directory.watchPlace((loss) => driver.placeChanged(loss));
  let hasStopped = false;
  let timer: TimerHandle;
  const lookLater = (): void => {
    timer = clock.setTimer(() => void look(), LOOK_MS);
    clock.unref?.(timer);
  };
  const look = async (): Promise<void> => {
    await place.look();
    if (!hasStopped) lookLater();
  };
  lookLater();
  void stopped.then(() => {
    hasStopped = true;
    clock.clearTimer(timer);
  });
}
