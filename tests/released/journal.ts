/** A state machine, written against the first release, that stores a list of lines. */
import { type ApplyContext, BadDataError, type QueryContext, type StateMachine } from "raft";

export class Journal implements StateMachine {
  #lines: string[] = [];
  #hash = 0;

  /** Appends a line and returns its number. */
  apply(command: Uint8Array, _context: ApplyContext): Uint8Array {
    this.#append(new TextDecoder().decode(command));
    return new TextEncoder().encode(String(this.#lines.length));
  }

  /** Returns all lines. */
  query(_query: Uint8Array, _context: QueryContext): Uint8Array {
    return new TextEncoder().encode(this.#lines.join("\n"));
  }

  stateHash(): { version: number; value: number } {
    return { version: 1, value: this.#hash };
  }

  takeSnapshot(): Iterator<Uint8Array, void> {
    const bytes = new TextEncoder().encode(JSON.stringify(this.#lines));
    return [bytes].values() as Iterator<Uint8Array, void>;
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const decoder = new TextDecoder();
    let json = "";
    for await (const chunk of chunks) json += decoder.decode(chunk, { stream: true });
    let lines: string[];
    try {
      lines = JSON.parse(json + decoder.decode());
    } catch (cause) {
      throw new BadDataError("The snapshot has no list of lines", [], { cause });
    }
    this.#lines = [];
    this.#hash = 0;
    for (const line of lines) this.#append(line);
  }

  #append(line: string): void {
    this.#lines.push(line);
    for (const letter of `${line}\n`) {
      this.#hash = Math.imul(this.#hash ^ letter.charCodeAt(0), 16_777_619) >>> 0;
    }
  }
}
