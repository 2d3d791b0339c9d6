/**
 * The control channel from `raft demo` to its nodes, which uses each node's standard input.
 *
 * The demo writes one command per line to simulate partitions. End of input means that the demo has
 * exited. Only the parent process can send these commands: they are not part of the network
 * protocol.
 *
 * @module
 */
import { deriveRuntime } from "../../../base/runtime/derive_runtime.ts";
import type { InputStream } from "../../../base/runtime/process.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import { PartitionedNetwork } from "./partitioned_network.ts";

const CUT = "cut ";

/** The demo's commands are shorter than this, so any excess is discarded. */
const LINE_CHARACTERS_MAX = 4_096;

/** Returns the command that makes a node block exactly these addresses. */
export function blockCommand(addresses: readonly Address[]): string {
  return `${CUT}${addresses.join(",")}\n`;
}

export interface ControlledNode {
  /**
   * The node must use this runtime, whose network blocks the addresses that the parent has sent.
   */
  readonly runtime: Runtime;
  /** Resolves when standard input ends, which means that the node must stop. */
  readonly stopRequested: Promise<void>;
}

/**
 * Lets the demo's parent process block addresses through `input`, and request a stop by closing it.
 * Input lines that are not commands are ignored.
 */
export function attachParent(input: InputStream, runtime: Runtime): ControlledNode {
  const network = new PartitionedNetwork(runtime.network);
  const decoder = new TextDecoder();
  let line = "";
  const onChunk = (chunk: Uint8Array): void => {
    const lines = (line + decoder.decode(chunk, { stream: true })).split("\n");
    line = lines.pop()!.slice(0, LINE_CHARACTERS_MAX);
    for (const command of lines) {
      if (command.startsWith(CUT)) network.setBlocked(command.slice(CUT.length).split(","));
    }
  };
  const stopRequested = new Promise<void>((resolve) => input.onEnd(resolve, onChunk));
  return { runtime: deriveRuntime(runtime, { network }), stopRequested };
}
