/** A state machine that keeps its sum in a file, and records every violation of its lifecycle. */
import { appendFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { joinChunks, type OpenContext, type StateMachine } from "../../../mod.ts";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Creates machines, and tracks which of them are open. */
export class FileMachines {
  readonly paths: string[] = [];
  readonly violations: string[] = [];
  openCount = 0;
  openCountMax = 0;

  readonly create = (): FileMachine => new FileMachine(this);

  /** The violations, the machines that are still open, and the directories that still exist. */
  get leftovers(): string[] {
    const open = this.openCount === 0 ? [] : [`${this.openCount} open`];
    const unused = this.paths.length === 0 ? ["never opened"] : [];
    return [...this.violations, ...open, ...unused, ...this.paths.filter(existsSync)];
  }
}

/**
 * The file has one line per command. A restore collapses the lines, so equal states can have
 * different snapshots.
 */
class FileMachine implements StateMachine {
  readonly #all: FileMachines;
  #path: string | null = null;
  #unfinished = 0;

  constructor(all: FileMachines) {
    this.#all = all;
  }

  openState({ dataPath }: OpenContext): void {
    const all = this.#all;
    if (this.#path !== null) all.violations.push("opened twice");
    if (readdirSync(dataPath).length > 0) all.violations.push("the directory is not empty");
    all.paths.push(dataPath);
    all.openCountMax = Math.max(all.openCountMax, all.openCount += 1);
    writeFileSync(this.#path = `${dataPath}/sum`, "0\n");
  }

  closeState(): void {
    if (this.#path === null) this.#all.violations.push("closed twice");
    if (this.#unfinished > 0) this.#all.violations.push("closed during a snapshot or restore");
    this.#all.openCount -= 1;
    this.#path = null;
  }

  apply(command: Uint8Array): Uint8Array {
    appendFileSync(this.#file, `${command.length}\n`);
    return this.query();
  }

  query(): Uint8Array {
    return encode(String(sumOf(readFileSync(this.#file, "utf8"))));
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    const lines = readFileSync(this.#file, "utf8");
    this.#unfinished += 1;
    try {
      yield encode(lines);
      yield encode("end");
    } finally {
      this.#unfinished -= 1;
    }
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#unfinished += 1;
    const text = new TextDecoder().decode(
      await joinChunks(chunks).finally(() => this.#unfinished -= 1),
    );
    if (!/^(?:\d+\n)+end$/.test(text)) throw new Error("Not a snapshot");
    writeFileSync(this.#file, `${sumOf(text.slice(0, -3))}\n`);
  }

  *canonicalState(): Generator<Uint8Array, void> {
    yield this.query();
  }

  get #file(): string {
    if (this.#path === null) this.#all.violations.push("called while closed");
    return this.#path!;
  }
}

function sumOf(lines: string): number {
  return lines.split("\n").reduce((sum, line) => sum + Number(line), 0);
}
