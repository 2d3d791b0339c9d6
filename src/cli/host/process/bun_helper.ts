/**
 * Starts a helper process with Bun's native API. The pipes of node:child_process load node:stream
 * and node:net, which takes a tenth of the time of `raft lock`.
 *
 * @module
 */
import { orElse } from "../../../base/or_else.ts";
import { fs } from "../../../base/runtime/lazy_builtins.ts";
import type { HelperProcess } from "../../../base/runtime/process.ts";

export interface HelperLaunch {
  readonly command: readonly [string, ...string[]];
  readonly options: {
    readonly detached: boolean;
    readonly env: NodeJS.ProcessEnv;
    readonly stdio: ("inherit" | "ignore" | "pipe" | number)[];
  };
  /** The positions of the two pipes in `stdio`. */
  readonly fromHelper: number;
  readonly toHelper: number;
}

/** Each method returns a promise if the descriptor does not accept all the data immediately. */
interface BunSink {
  write(text: string): unknown;
  flush(): unknown;
  end(): unknown;
}

interface BunSpawn {
  spawn(command: readonly string[], options: HelperLaunch["options"]): {
    /** The caller must close these descriptors. Windows has none. */
    readonly stdio: readonly number[];
    readonly exited: Promise<number>;
    kill(signal: "SIGKILL"): void;
  };
  file(descriptor: number): { stream(): ReadableStream<Uint8Array>; writer(): BunSink };
}

/** Returns null if the process cannot be started. node:child_process then reports the failure. */
export function spawnWithBun(launch: HelperLaunch): HelperProcess | null {
  const { Bun } = globalThis as unknown as { Bun: BunSpawn };
  const child = orElse(() => Bun.spawn(launch.command, launch.options), null);
  if (child === null) return null;
  const inbound = child.stdio[launch.fromHelper]!;
  const outbound = child.stdio[launch.toHelper]!;
  const reader = Bun.file(inbound).stream().getReader();
  const sink = Bun.file(outbound).writer();
  let isClosed = false;
  return {
    pipe: {
      write(text): void {
        if (!isClosed) ignoreFailure(() => Promise.all([sink.write(text), sink.flush()]));
      },
      async *chunks(): AsyncGenerator<Uint8Array, void> {
        for (;;) {
          // A failure means that the helper was killed.
          const read = await reader.read().catch(() => null);
          if (read?.done !== false) return;
          yield read.value;
        }
      },
      close(): void {
        if (isClosed) return;
        isClosed = true;
        ignoreFailure(() => reader.cancel());
        ignoreFailure(() => sink.end());
        for (const descriptor of [inbound, outbound]) fs.closeSync(descriptor);
      },
    },
    kill: () => child.kill("SIGKILL"),
    // If this process has inherited an ignored SIGCHLD, the exit is reported as a failure.
    ended: child.exited.then(() => {}, () => {}),
  };
}

/** The helper may have exited. */
function ignoreFailure(operation: () => unknown): void {
  Promise.try(operation).catch(() => {});
}
