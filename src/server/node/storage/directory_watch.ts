/**
 * Periodically checks that the data directory of a running node, its log and its newest snapshot
 * have not been moved or deleted.
 *
 * Writes to open files still succeed after the directory is gone. The node would then acknowledge
 * writes that are lost when the process exits or restarts. The node therefore accepts no writes
 * until the directory is back. The node does not exit, because its memory may hold the only
 * remaining copy of the data.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";

const CHECK_MS = 1_000;

type Deps = Dependencies<"clock" | "storage"> & { readonly stopped: Promise<unknown> };

/**
 * Checks periodically that the data directory is still in place, and reports changes to the driver.
 */
export function watchDirectory({ clock, storage, stopped }: Deps, driver: DriverLoop): void {
  const { directory, snapshots } = storage;
  const watcher = directory.watchPlace((loss) => driver.directoryChanged(loss), snapshots);
  let hasStopped = false;
  let timer: TimerHandle;
  const schedule = (): void => {
    timer = clock.setTimer(() => void check(), CHECK_MS);
    clock.unref?.(timer);
  };
  const check = async (): Promise<void> => {
    await watcher.look();
    if (!hasStopped) schedule();
  };
  schedule();
  void stopped.then(() => {
    hasStopped = true;
    clock.clearTimer(timer);
  });
}
