/**
 * The control line from a demo to its nodes: a node's standard input, whose end tells that the demo
 * is over. Nobody else can say it, and the network has no such words.
 *
 * @module
 */
import type { InputStream } from "../../../../base/runtime/process.ts";
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import type { Address } from "../../../../base/types.ts";
import { CutNetwork } from "./cut_network.ts";

const CUT = "cut ";

/** No line of a demo is longer: what else comes is not kept. */
const LINE_CHARACTERS_MAX = 4_096;

/** Tells a node whom it cannot reach from now on; it reaches all others. */
export function cutWords(addresses: readonly Address[]): string {
  return `${CUT}${addresses.join(",")}\n`;
}

/** A node as its parent has it. */
export interface ObedientNode {
  /** The world as far as the parent lets the node reach it. */
  readonly runtime: Runtime;
  /** Resolves when the parent is gone, or wants the node to stop. */
  readonly released: Promise<void>;
}

/** Does from now on what the parent of this process says; other words mean nothing. */
export function heedParent(input: InputStream, runtime: Runtime): ObedientNode {
  const { name, version, files, clock, random } = runtime;
  const network = new CutNetwork(runtime.network);
  const decoder = new TextDecoder();
  let line = "";
  const hear = (chunk: Uint8Array): void => {
    const lines = (line + decoder.decode(chunk, { stream: true })).split("\n");
    line = lines.pop()!.slice(0, LINE_CHARACTERS_MAX);
    for (const said of lines) {
      if (said.startsWith(CUT)) network.cut(said.slice(CUT.length).split(","));
    }
  };
  const released = new Promise<void>((resolve) => input.onEnd(resolve, hear));
  return { runtime: { name, version, files, clock, random, network }, released };
}
