import process from "node:process";

/** Turns termination signals into a normal exit, so that exit handlers stop child processes. */
export function exitOnSignal(): void {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    // The signal can arrive twice: once from the terminal and once forwarded by npm.
    process.on(signal, () => process.exit(1));
  }
}
