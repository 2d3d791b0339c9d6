/**
 * A second process of this program, and the line between the two: a pair of sockets for what each
 * says. On a single one, words to a partner that has just ended would be an error that takes along
 * what that one has said before.
 *
 * @module
 */
import { spawn } from "node:child_process";
import * as fs from "node:fs";
import type { Duplex } from "node:stream";
import process from "node:process";
import { plainBytes } from "../../bytes.ts";
import type { Partner, PartnerLine } from "../process.ts";
import { isCompiled } from "./engine_settings.ts";
import { isAtTerminal } from "./system_group.ts";

/** The files of the partner: what it says, and what it is told. */
const FROM_PARTNER = 3;
const TO_PARTNER = 4;

/** Starts it; see `startPartner` in process.ts. */
export function startSystemPartner(
  [program = "", ...firstWords]: readonly string[],
  words: readonly string[],
): Partner {
  // By this name it is the same binary, also where that was replaced meanwhile, and `killall raft`
  // leaves it to its work.
  const isOnLinux = isCompiled() && process.platform === "linux";
  const child = spawn(isOnLinux ? "/proc/self/exe" : program, [...firstWords, ...words], {
    // What it runs there must belong to the terminal.
    detached: !isAtTerminal(),
    stdio: ["inherit", "inherit", "inherit", "pipe", "pipe"],
  });
  const heard = child.stdio[FROM_PARTNER] as Duplex;
  const told = child.stdio[TO_PARTNER] as Duplex;
  // The other side may be gone.
  for (const stream of [heard, told]) stream.on("error", () => {});
  return {
    line: {
      write: (text) => void told.write(text),
      chunks: () => readChunks(heard),
      close: () => [heard, told].forEach((stream) => stream.destroy()),
    },
    ended: new Promise((resolve) => {
      child.once("error", () => resolve());
      child.once("exit", () => resolve());
    }),
  };
}

/** The line of a process that was started by {@linkcode startSystemPartner}. */
export function ownPartnerLine(): PartnerLine {
  return {
    write(text): void {
      try {
        fs.writeSync(FROM_PARTNER, text);
      } catch {
        // The other side is gone.
      }
    },
    chunks: () => readChunks(fs.createReadStream("", { fd: TO_PARTNER, autoClose: false })),
    close: () => [FROM_PARTNER, TO_PARTNER].forEach((file) => fs.closeSync(file)),
  };
}

async function* readChunks(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  try {
    for await (const chunk of stream) yield plainBytes(chunk);
  } catch {
    // The other side was killed: that is the end as well.
  }
}
