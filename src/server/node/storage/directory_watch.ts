/**
 * A periodic check that the data directory of a running node is still where it was. What is open is
 * written on wherever it is, and succeeds: all that is acknowledged would be gone with the process,
 * or with the next start. So the node takes no more writes until the directory is back. It does not
 * end: what it holds in memory may be all that is left.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";

/** How often it looks, in milliseconds. */
const LOOK_MS = 1_000;

/** What is watched, and who hears of it. */
export interface DirectoryWatchOptions {
  readonly clock: Clock;
  readonly directory: Pick<DataDirectory, "watchPlace">;
  /** Ends the watch. */
  readonly stopped: Promise<unknown>;
  /** Called with what became of the directory, and with null when it is back. */
  readonly changed: (loss: string | null) => void;
}

/** Watches until the node has stopped. */
export function watchDirectory(options: DirectoryWatchOptions): void {
  const { clock, directory, stopped, changed } = options;
  const place = directory.watchPlace(changed);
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
