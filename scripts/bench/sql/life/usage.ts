/**
 * Accounts for the CPU time, memory and disk space of the benchmark's nodes and commands.
 *
 * @module
 */
import { readdirSync, statSync } from "node:fs";
import process from "node:process";
import type { OwnProcess } from "../../../../tests/e2e/kit/own_process.ts";
import type { TestNode } from "../../../../tests/e2e/kit/test_node.ts";
import {
  childProcessorSeconds,
  childrenOf,
  exitedChildrenSeconds,
  memoryMebibytes,
  processorSeconds,
  resetPeakMemory,
  writtenMebibytes,
} from "../../processes.ts";

/** The usage since the last reset. */
export interface UsageFigures {
  /** The CPU time of all nodes, with their child processes. */
  readonly nodeSeconds: number;
  readonly commandSeconds: number;
  /** The peak resident memory of the largest node process or SQLite process. */
  readonly processMiB: number;
  readonly commandMiB: number;
  /** The peak size of the largest data directory. */
  readonly diskMiB: number;
  /** The most that one node and its child processes have written to the disk. */
  readonly writtenMiB: number;
}

interface Counters {
  readonly seconds: number;
  readonly writtenMiB: number;
}

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);
const familyOf = ({ pid }: OwnProcess): number[] => [pid, ...childrenOf(pid)];
const peakOf = (parent: OwnProcess): number =>
  Math.max(...familyOf(parent).map((pid) => memoryMebibytes(pid).most || 0));

function treeMebibytes(path: string): number {
  try {
    const status = statSync(path);
    if (!status.isDirectory()) return status.blocks * 512 / 2 ** 20;
    return sum(readdirSync(path).map((name) => treeMebibytes(`${path}/${name}`)));
  } catch (error) {
    // A node deletes files at any time.
    if ((error as { code?: string }).code === "ENOENT") return 0;
    throw error;
  }
}

export class Usage {
  readonly nodes: TestNode[] = [];
  readonly commands: OwnProcess[] = [];
  /** The last sample of each node process, which remains after its exit. */
  readonly #latest = new Map<OwnProcess, Counters>();
  #atReset = new Map<OwnProcess, Counters>();
  #peaks = { processMiB: 0, commandMiB: 0, diskMiB: 0 };
  /** The CPU time of those exited children that are not commands since the last reset. */
  #otherExitedSeconds = 0;

  reset(): void {
    this.sample();
    this.#atReset = new Map(this.#latest);
    this.#peaks = { processMiB: 0, commandMiB: 0, diskMiB: 0 };
    this.#otherExitedSeconds = exitedChildrenSeconds(process.pid);
    for (const node of this.nodes) {
      if (node.isRunning) familyOf(node.process).forEach(resetPeakMemory);
    }
  }

  /** Kills a node, without counting its CPU time as that of a command. */
  async killNode(node: TestNode): Promise<void> {
    this.sample();
    const before = exitedChildrenSeconds(process.pid);
    await node.kill();
    this.#otherExitedSeconds += exitedChildrenSeconds(process.pid) - before;
  }

  sample(): UsageFigures {
    for (const node of this.nodes) this.#sampleNode(node);
    const commands = this.commands.filter(({ isRunning }) => isRunning);
    this.#peaks.commandMiB = Math.max(this.#peaks.commandMiB, ...commands.map(peakOf));
    const growthOf = (name: keyof Counters): number[] =>
      [...this.#latest].map(([key, now]) => now[name] - (this.#atReset.get(key)?.[name] ?? 0));
    return {
      ...this.#peaks,
      nodeSeconds: sum(growthOf("seconds")),
      commandSeconds: exitedChildrenSeconds(process.pid) - this.#otherExitedSeconds,
      writtenMiB: Math.max(0, ...growthOf("writtenMiB")),
    };
  }

  /** The sum of all nodes' writes so far, as of the last sample. */
  get totalWrittenMiB(): number {
    return sum([...this.#latest.values()].map(({ writtenMiB }) => writtenMiB));
  }

  #sampleNode(node: TestNode): void {
    this.#peaks.diskMiB = Math.max(this.#peaks.diskMiB, treeMebibytes(node.dataPath));
    if (!node.isRunning) return;
    this.#peaks.processMiB = Math.max(this.#peaks.processMiB, peakOf(node.process));
    const { pid } = node.process;
    const seconds = (processorSeconds(pid) ?? 0) + childProcessorSeconds(pid);
    const writtenMiB = sum(familyOf(node.process).map(writtenMebibytes));
    // A node that is exiting has lost its children, and their counters with them.
    if (seconds < (this.#latest.get(node.process)?.seconds ?? 0)) return;
    this.#latest.set(node.process, { seconds, writtenMiB });
  }
}
