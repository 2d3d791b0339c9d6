/**
 * The hard state (term and vote) in a file of two copies.
 *
 * ```
 *  offset  size  content
 *       0   512  copy A: a checked message (checked_message.ts, magic "hardstat"), then zeros
 *     512  3584  zero
 *    4096   512  copy B: the same
 *    4608  3584  zero
 * ```
 *
 * Each copy lies in one sector, which a disk writes whole or not at all, and the two are a block
 * apart, so that no write touches both. `save` writes A, syncs, writes B, syncs, and only then
 * resolves. So at any moment at least one copy is whole, and after `save` both are.
 *
 * Crash cases: before the first sync A is old or new, and B is old: nobody was told of the new
 * state, either may be used. Before the second sync A is new. A newer copy has the larger
 * generation; it is used, and the other one is written again. A copy that has rotted is replaced
 * by the other, which is as new unless a save was interrupted. With both gone the node must not
 * run: it could vote twice in one term. (Two copies written in turns would not do: when the newer
 * one rots, the older one has forgotten a vote.)
 *
 * The file is made beside, synced, renamed, and its directory synced.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, ProtocolError, type StorageError } from "../../../base/errors.ts";
import { parentDirectory } from "../../../base/runtime/file_path.ts";
import type { File, Runtime } from "../../../base/runtime/runtime.ts";
import { decodeHardState, encodeHardState } from "../../wire/messages/storage_codec.ts";
import { checkedBytes, decodeChecked, encodeChecked } from "../checked_message.ts";
import type { HardState, HardStateStore } from "./hard_state_store.ts";
import { SECTOR_BYTES } from "../log/unit.ts";
import { checkFormatVersion, storageError } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";

/** The version of the format that this build writes, and the newest that it reads. */
const HARD_STATE_FORMAT_VERSION = 1;

const MAGIC = "hardstat";
const FILE_BYTES = 8192;
/** A copy, and the zeros up to the next one. */
const BLOCK_BYTES = 4096;
const COPIES = [{ name: "A", position: 0 }, { name: "B", position: 4096 }] as const;

/** One copy as it was found; `found` is a text where it is bad, and says why. */
interface HardStateCopy {
  readonly name: "A" | "B";
  /** Where it lies in the file. */
  readonly position: number;
  readonly found: { readonly state: HardState; readonly generation: number } | string;
  /** Where the first byte behind the copy is that is not zero as it must be, or null. */
  readonly strayAt: number | null;
}

/** Both copies, and the one that counts; null where both are bad. */
export interface HardStateReading {
  readonly copies: readonly HardStateCopy[];
  readonly newest: { readonly state: HardState; readonly generation: number } | null;
}

/** Two copies of the hard state in a file; see the contract in log.ts. */
export class HardStateFile implements HardStateStore {
  /** What was repaired at opening, a sentence for the log; null where nothing was. */
  readonly note: string | null;
  readonly #file: File;
  #state: HardState;
  #generation: number;
  /** The save that is under way; resolves in either case. */
  #saving: Promise<void> | null = null;
  #failure: StorageError | null = null;
  #isClosed = false;

  private constructor(
    file: File,
    found: { state: HardState; generation: number; note: string | null },
  ) {
    this.#file = file;
    this.#state = found.state;
    this.#generation = found.generation;
    this.note = found.note;
  }

  /** Makes the file with term 0 and no vote, durably; replaces what was there. */
  static async create(runtime: Runtime, path: string): Promise<void> {
    const { files } = runtime;
    const temporary = `${path}.new`;
    const file = await files.open(temporary, "write");
    const bytes = new Uint8Array(FILE_BYTES);
    const copy = encodeCopy({ currentTerm: 0, votedFor: 0 }, 1);
    for (const { position } of COPIES) bytes.set(copy, position);
    file.write([bytes], 0);
    await syncFile(file);
    await file.close();
    await files.rename(temporary, path);
    await files.syncDirectory(parentDirectory(path));
    assert(await files.size(path) === FILE_BYTES, () => `"${path}" has another size`);
  }

  /**
   * Opens the file and repairs one bad copy.
   *
   * @throws {BadDataError} If there is none, or no copy is good.
   * @throws {StorageError} If it cannot be read or written.
   */
  static async open(runtime: Runtime, path: string): Promise<HardStateFile> {
    if (await runtime.files.size(path) === null) {
      throw new BadDataError(
        `Cannot find the hard state (term and vote): "${path}" is missing`,
        DAMAGED_DIRECTORY_FIX,
      );
    }
    const file = await runtime.files.open(path, "write");
    try {
      return new HardStateFile(file, await recover(file));
    } catch (error) {
      await file.close();
      if (error instanceof BadDataError) throw error;
      throw storageError(`Cannot open "${path}"`, error);
    }
  }

  /** The state as it was last saved. */
  get state(): HardState {
    return this.#state;
  }

  /** Makes `state` durable in both copies. */
  async save(state: HardState): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const { currentTerm, votedFor } = this.#state;
    assert(this.#saving === null, "a save is under way");
    assert(state.currentTerm >= currentTerm, () => `${state.currentTerm} after ${currentTerm}`);
    if (state.currentTerm === currentTerm && votedFor !== 0) {
      assert(state.votedFor === votedFor, () => `vote ${state.votedFor} after ${votedFor}`);
    }
    this.#generation += 1;
    let ended!: () => void;
    this.#saving = new Promise((resolve) => ended = resolve);
    try {
      await writeCopies(this.#file, encodeCopy(state, this.#generation));
      this.#state = { currentTerm: state.currentTerm, votedFor: state.votedFor };
    } catch (error) {
      const what = `Cannot save term ${state.currentTerm} and vote ${state.votedFor}`;
      this.#failure = storageError(what, error);
      throw this.#failure;
    } finally {
      this.#saving = null;
      ended();
    }
  }

  /** Whether this file is still that of its path; null where nobody can say. */
  async isInPlace(): Promise<boolean | null> {
    return this.#isClosed ? null : await this.#file.isInPlace?.() ?? null;
  }

  /** Closes the file, behind a save that is under way: a node may be stopped at any moment. */
  async close(): Promise<void> {
    if (this.#saving !== null) await this.#saving;
    this.#isClosed = true;
    await this.#file.close();
  }
}

/**
 * Reads both copies and chooses; changes nothing.
 *
 * @throws {BadDataError} If a copy is of a newer version.
 */
export async function readHardState(file: File): Promise<HardStateReading> {
  const copies: HardStateCopy[] = [];
  for (const { name, position } of COPIES) {
    const block = new Uint8Array(BLOCK_BYTES);
    const count = await file.read(block, position);
    const bytes = block.subarray(0, Math.min(count, SECTOR_BYTES));
    const found = decodeCopy(file.path, bytes);
    // Of a bad copy it is not known where its message ends.
    const end = typeof found === "string" ? SECTOR_BYTES : Number(checkedBytes(MAGIC, bytes));
    let stray = end;
    while (stray < BLOCK_BYTES && block[stray] === 0) stray += 1;
    copies.push({
      name,
      position,
      found,
      strayAt: stray === BLOCK_BYTES ? null : position + stray,
    });
  }
  let newest: HardStateReading["newest"] = null;
  for (const { found } of copies) {
    if (typeof found === "string") continue;
    if (newest === null || found.generation > newest.generation) newest = found;
  }
  return { copies, newest };
}

/** Reads both copies, chooses, and repairs. */
async function recover(
  file: File,
): Promise<{ state: HardState; generation: number; note: string | null }> {
  const { copies, newest } = await readHardState(file);
  if (newest === null) {
    const faults = copies.map(({ name, found }) => `copy ${name}: ${found}`).join(", ");
    throw new BadDataError(
      `"${file.path}" is damaged: both copies of the term and vote are invalid: ${faults}`,
      DAMAGED_DIRECTORY_FIX,
    );
  }
  const { state, generation } = newest;
  const copy = encodeCopy(state, generation);
  const block = new Uint8Array(BLOCK_BYTES);
  block.set(copy);
  const notes: string[] = [];
  for (const { name, position, found, strayAt } of copies) {
    // A good copy is written again too: what can be read need not be durable after a kill or a
    // failed sync, and this node is about to act on it. Its own sector is whole or not at all, with
    // or without the zeros behind it.
    file.write([strayAt === null ? copy : block], position);
    await syncFile(file);
    // An older copy is the trace of a crash during a save; a bad one deserves a word.
    if (typeof found === "string") {
      notes.push(
        `Copy ${name} of the hard state was damaged (${found}): restored it from the other copy`,
      );
    } else if (strayAt !== null) {
      notes.push(`Cleared unexpected non-zero bytes after copy ${name} of the hard state`);
    }
  }
  return { state, generation, note: notes.length === 0 ? null : notes.join("; ") };
}

async function writeCopies(file: File, bytes: Uint8Array): Promise<void> {
  assert(bytes.length === SECTOR_BYTES, () => `a copy has ${bytes.length} bytes`);
  for (const { position } of COPIES) {
    file.write([bytes], position);
    await syncFile(file);
  }
}

function encodeCopy(state: HardState, generation: number): Uint8Array {
  const header = { magic: MAGIC, formatVersion: HARD_STATE_FORMAT_VERSION, generation };
  const bytes = encodeChecked(header, encodeHardState(state));
  assert(bytes.length <= SECTOR_BYTES, () => `a copy has ${bytes.length} bytes`);
  const copy = new Uint8Array(SECTOR_BYTES);
  copy.set(bytes);
  return copy;
}

/** A copy, or in words what is wrong with it. */
function decodeCopy(path: string, bytes: Uint8Array): HardStateCopy["found"] {
  const checked = decodeChecked(MAGIC, bytes);
  if (typeof checked === "string") return checked;
  checkFormatVersion(path, checked.formatVersion, HARD_STATE_FORMAT_VERSION);
  try {
    return { state: decodeHardState(checked.message), generation: checked.generation };
  } catch (error) {
    if (error instanceof ProtocolError) return error.message;
    throw error;
  }
}
