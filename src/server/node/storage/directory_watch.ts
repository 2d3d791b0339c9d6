/**
 * Periodically checks that the data directory of a running node has not been moved or deleted.
 *
 * Writes to open files still succeed after the directory is gone. The node would then acknowledge
 * writes that are lost when the process exits or restarts. The node therefore accepts no writes
 * until the directory is back. The node does not exit, because its memory may hold the only
 * remaining copy of the data.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Running, ThisNode } from "../this_node.ts";

const LOOK_MS = 1_000;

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
