/**
 * A persistent state machine that appends each command to a file. It writes during `apply`, and
 * restores in place without removing its old mark, so it relies on all guarantees of the node.
 *
 * @module
 */
import { getUint32, joinBytes, putUint32 } from "../../src/base/bytes.ts";
import { crc32 } from "../../src/base/crypto/checksum.ts";
import type { File } from "../../src/base/runtime/runtime.ts";
import { joinChunks } from "../../src/core/state_machine/machine_snapshot.ts";
import type {
  PersistentContext,
  PersistentStateMachine,
} from "../../src/core/state_machine/persistent_state_machine.ts";
import type { StateHash } from "../../src/core/state_machine/state_machine.ts";
import { replaceFile } from "../../src/core/storage/directory/replace_file.ts";
import { syncFile } from "../../src/core/storage/sync_file.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";

export class FileLedger implements PersistentStateMachine {
  context!: PersistentContext;
  /** The calls on this object. */
  readonly counts = { opened: 0, closed: 0, applied: 0, restored: 0, saved: 0 };
  #file: File | null = null;
  #length = 0;
  #checksum = 0;

  async openFiles(context: PersistentContext): Promise<Uint8Array | null> {
    const { files, dataPath } = this.context = context;
    this.counts.opened += 1;
    this.#length = this.#checksum = 0;
    this.#file = await files.open(`${dataPath}/entries`, "write");
    await files.syncDirectory(dataPath);
    if (await files.size(`${dataPath}/saved`) === null) return null;
    const saved = await files.open(`${dataPath}/saved`, "read");
    const bytes = new Uint8Array(await saved.size());
    await saved.read(bytes, 0);
    await saved.close();
    this.#length = getUint32(bytes, 0);
    this.#checksum = getUint32(bytes, 4);
    return bytes.subarray(8);
  }

  async saveState(mark: Uint8Array): Promise<void> {
    const bytes = joinBytes([this.#summary(), mark]);
    await this.syncEntries();
    await replaceFile(this.context.files, this.context.dataPath, { name: "saved", bytes });
    this.counts.saved += 1;
  }

  syncEntries(): Promise<void> {
    return syncFile(this.#file!);
  }

  async verifyFiles(): Promise<void> {
    if (crc32(this.#read()) !== this.#checksum) throw new Error("wrong checksum");
  }

  async closeFiles(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    this.counts.closed += 1;
    await file?.close();
  }

  apply(command: Uint8Array): Uint8Array {
    this.counts.applied += 1;
    this.#append(command);
    return this.#summary();
  }

  /** Returns all commands so far. */
  query(): Uint8Array {
    const bytes = this.#read();
    if (crc32(bytes) === this.#checksum) return bytes;
    const error = new Error("wrong checksum");
    this.context.reportDamage(error);
    throw error;
  }

  stateHash(): StateHash {
    return { version: 1, value: this.#checksum };
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield this.query();
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const bytes = await joinChunks(chunks);
    this.counts.restored += 1;
    await this.#file!.truncate(0);
    this.#length = this.#checksum = 0;
    this.#append(bytes);
  }

  #append(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#file!.write([bytes], this.#length);
    this.#length += bytes.length;
    this.#checksum = crc32(bytes, this.#checksum);
  }

  #read(): Uint8Array {
    const bytes = new Uint8Array(this.#length);
    this.#file!.readNow!(bytes, 0);
    return bytes;
  }

  #summary(): Uint8Array {
    const bytes = new Uint8Array(8);
    putUint32(bytes, 0, this.#length);
    putUint32(bytes, 4, this.#checksum);
    return bytes;
  }
}

/** The options for contract tests and simulations. */
export const LEDGER_TEST = {
  createMachine: (): FileLedger => new FileLedger(),
  createCommand: (prng: Prng): Uint8Array => prng.fill(new Uint8Array(prng.range(1, 8))),
  queries: [new Uint8Array(1)],
};
