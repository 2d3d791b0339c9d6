/**
 * Lets signals end process 1 of a container. The kernel gives that process no default actions, so
 * it would ignore `docker stop` and Ctrl-C.
 *
 * @module
 */
import process from "node:process";

const EXIT_CODES = { SIGINT: 130, SIGQUIT: 131, SIGTERM: 143 } as const;

/** In process 1, exits on a signal for which the running command has no handler. */
export function exitOnSignalsIfFirstProcess(): void {
  if (process.pid !== 1) return;
  for (const [signal, code] of Object.entries(EXIT_CODES)) {
    // This listener runs first, so it also counts a handler that removes itself.
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(code);
    });
  }
}
