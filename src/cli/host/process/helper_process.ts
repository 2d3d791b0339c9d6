/**
 * Starts a helper process that runs this program, and opens a two-way channel to it.
 *
 * The channel uses one socket for each direction. With a single socket, writing to a helper that
 * has just exited would cause an error that also discards its unread output.
 *
 * @module
 */
import type { Duplex } from "node:stream";
import process from "node:process";
import { plainBytes } from "../../../base/bytes.ts";
import { childProcess, fs } from "../../../base/runtime/lazy_builtins.ts";
import type { HelperPipe, HelperProcess } from "../../../base/runtime/process.ts";
import { type HelperLaunch, spawnWithBun } from "./bun_helper.ts";
import { isCompiledBinary } from "./engine_settings.ts";
import { extraStdio, type Inheritance, INHERITANCE_VARIABLE } from "./inheritance.ts";
import { isAtTerminal } from "./system_group.ts";
import { environmentWithUptime } from "./uptime_clock.ts";

const FIRST_EXTRA_DESCRIPTOR = 3;
const READ_BYTES = 16_384;

/** Returns the descriptors of the pipes in the helper: the first two that it does not inherit. */
function pipeDescriptors({ descriptors }: Inheritance): { fromHelper: number; toHelper: number } {
  const firstFree = (from: number): number =>
    descriptors.includes(from) ? firstFree(from + 1) : from;
  const fromHelper = firstFree(FIRST_EXTRA_DESCRIPTOR);
  return { fromHelper, toHelper: firstFree(fromHelper + 1) };
}

/** Starts a helper process, with a pipe to it in each direction. */
export function startSystemHelper(
  [program = "", ...firstArgs]: readonly string[],
  args: readonly string[],
  inheritance: Inheritance,
): HelperProcess {
  const { fromHelper, toHelper } = pipeDescriptors(inheritance);
  const stdio: HelperLaunch["options"]["stdio"] = ["inherit", "inherit", "inherit"];
  stdio.push(...extraStdio(inheritance));
  stdio[fromHelper] = stdio[toHelper] = "pipe";
  // /proc/self/exe runs the same binary even if the file has been replaced. It also gives the
  // helper a different process name, so `killall raft` does not kill it.
  const isOnLinux = process.platform === "linux";
  const launch: HelperLaunch = {
    command: [isOnLinux && isCompiledBinary() ? "/proc/self/exe" : program, ...firstArgs, ...args],
    options: {
      // In interactive use, the command that the helper runs needs the terminal.
      detached: !isAtTerminal(),
      env: {
        ...environmentWithUptime() ?? process.env,
        [INHERITANCE_VARIABLE]: JSON.stringify(inheritance),
      },
      stdio,
    },
    fromHelper,
    toHelper,
  };
  const isNative = isOnLinux && "bun" in process.versions;
  return (isNative ? spawnWithBun(launch) : null) ?? spawnWithNode(launch);
}

function spawnWithNode(launch: HelperLaunch): HelperProcess {
  const { command: [program, ...args], options, fromHelper, toHelper } = launch;
  const child = childProcess.spawn(program, args, options);
  const inbound = child.stdio[fromHelper] as Duplex;
  const outbound = child.stdio[toHelper] as Duplex;
  // The helper may have exited.
  for (const stream of [inbound, outbound]) stream.on("error", () => {});
  return {
    pipe: {
      write: (text) => void outbound.write(text),
      chunks: () => readChunks(inbound),
      close: () => [inbound, outbound].forEach((stream) => stream.destroy()),
    },
    kill: () => void child.kill("SIGKILL"),
    ended: new Promise((resolve) => {
      child.once("error", () => resolve());
      child.once("exit", () => resolve());
    }),
  };
}

/** Opens the pipe from a helper process to the parent that started it. */
export function openParentPipe(inheritance: Inheritance): HelperPipe {
  const { fromHelper, toHelper } = pipeDescriptors(inheritance);
  return {
    write(text): void {
      try {
        fs.writeSync(fromHelper, text);
      } catch {
        // The parent process has exited.
      }
    },
    chunks: () => readChunks(readDescriptor(toHelper)),
    close: () => [fromHelper, toHelper].forEach((file) => fs.closeSync(file)),
  };
}

/** Uses no stream, because loading node:stream would take a fifth of a supervisor's startup. */
async function* readDescriptor(descriptor: number): AsyncGenerator<Uint8Array, void> {
  const buffer = new Uint8Array(READ_BYTES);
  for (;;) {
    const length = await new Promise<number>((resolve, reject) => {
      fs.read(
        descriptor,
        buffer,
        0,
        READ_BYTES,
        null,
        (error, length) => error ? reject(error) : resolve(length),
      );
    });
    if (length === 0) return;
    yield buffer.slice(0, length);
  }
}

async function* readChunks(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  try {
    for await (const chunk of stream) yield plainBytes(chunk);
  } catch {
    // The other process was killed. Treat this as the end of the stream.
  }
}
