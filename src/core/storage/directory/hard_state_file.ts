/**
 * Stores the hard state (term and vote) as two copies in one file.
 *
 * ```
 *  offset  size  content
 *       0   512  copy A: a checked message (checked_message.ts, magic "hardstat"), then zeros
 *     512  3584  zero
 *    4096   512  copy B: same format as copy A
 *    4608  3584  zero
 * ```
 *
 * Each copy fits into one sector, which a disk writes atomically. The copies are in different
 * blocks, so no write touches both. `save` writes A, syncs, writes B, syncs, and then resolves. At
 * least one copy is therefore intact at all times, and both are intact after `save`.
 *
 * Recovery uses the valid copy with the highest generation, and rewrites the other copy:
 *
 * - After a crash before the first sync, A is old or new and B is old. Either is safe to use,
 *   because the node has not yet sent anything based on the new state.
 * - After a crash before the second sync, A is new.
 * - If one copy is corrupt, it is restored from the other copy. Both had the same contents unless a
 *   save was interrupted.
 * - If both copies are corrupt, the node must not start, because it could vote twice in one term.
 *
 * Alternating between the two copies would be unsafe: if the newer copy became corrupt, the older
 * copy would lack a vote.
 *
 * To create the file, a temporary file is written, synced and renamed, and then the directory is
 * synced.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, ProtocolError, type StorageError } from "../../../base/errors.ts";
import { parentDirectory } from "../../../base/runtime/file_path.ts";
import type { File, Runtime } from "../../../base/runtime/runtime.ts";
import { decodeHardState, encodeHardState } from "../../../wire/messages/storage_codec.ts";
import { checksummedSize, decodeChecksummed, encodeChecksummed } from "../checked_message.ts";
import type { HardState, HardStateStore } from "./hard_state_store.ts";
import { SECTOR_BYTES } from "../log/unit.ts";
import { checkFormatVersion, storageError } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";

const HARD_STATE_FORMAT_VERSION = 1;

const MAGIC = "hardstat";
const FILE_BYTES = 8192;
/** The size of one copy with its zero padding. */
const BLOCK_BYTES = 4096;
const COPIES = [{ name: "A", position: 0 }, { name: "B", position: 4096 }] as const;

type SavedState = { readonly state: HardState; readonly generation: number };
type RecoveredHardState = SavedState & { readonly note: string | null };

/** If the copy is invalid, `found` is an error message. */
interface HardStateCopy {
  readonly name: "A" | "B";
  readonly position: number;
  readonly found: SavedState | string;
  /** The file offset of the first non-zero byte in the padding after the copy. */
  readonly strayByteOffset: number | null;
}

/** `newest` is null if both copies are invalid. */
export interface HardStateReading {
  readonly copies: readonly HardStateCopy[];
  readonly newest: SavedState | null;
}

export class HardStateFile implements HardStateStore {
  /** A log message about the repairs made while opening. */
  readonly note: string | null;
  readonly #file: File;
  #state: HardState;
  #generation: number;
  /** Resolves when the save in progress ends, even if it fails. */
  #saving: Promise<void> | null = null;
  #failure: StorageError | null = null;
  #isClosed = false;

  private constructor(file: File, found: RecoveredHardState) {
    this.#file = file;
    this.#state = found.state;
    this.#generation = found.generation;
    this.note = found.note;
  }

  /** Durably creates the file with term 0 and no vote, replacing any existing file. */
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
    assert(await files.size(path) === FILE_BYTES, () => `"${path}" has the wrong size`);
  }

  /**
   * Opens the file. If one copy is corrupt, repairs it.
   *
   * @throws {BadDataError} If the file is missing or both copies are invalid.
   * @throws {StorageError} If the file cannot be read or written.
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
      return new HardStateFile(file, await recoverHardState(file));
    } catch (error) {
      await file.close();
      if (error instanceof BadDataError) throw error;
      throw storageError(`Cannot open "${path}"`, error);
    }
  }

  get state(): HardState {
    return this.#state;
  }

  async save(state: HardState): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const { currentTerm, votedFor } = this.#state;
    assert(this.#saving === null, "another save is in progress");
    assert(
      state.currentTerm >= currentTerm,
      () => `term ${state.currentTerm} is below the saved term ${currentTerm}`,
    );
    if (state.currentTerm === currentTerm && votedFor !== 0) {
      assert(
        state.votedFor === votedFor,
        () =>
          `the vote for ${state.votedFor} would replace the vote for ${votedFor} in the same term`,
      );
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

  /** True if the path still refers to this open file. Null if that is unknown. */
  async isInPlace(): Promise<boolean | null> {
    return this.#isClosed ? null : await this.#file.isInPlace?.() ?? null;
  }

  /** Waits for a save in progress, because a node may be stopped at any moment. */
  async close(): Promise<void> {
    if (this.#saving !== null) await this.#saving;
    this.#isClosed = true;
    await this.#file.close();
  }
}

/**
 * Reads every copy in the hard state file, and selects the newest valid one. Does not modify the
 * file. Throws a BadDataError if a copy has a newer format version.
 */
export async function readHardState(file: File): Promise<HardStateReading> {
  const copies: HardStateCopy[] = [];
  for (const { name, position } of COPIES) {
    const block = new Uint8Array(BLOCK_BYTES);
    const count = await file.read(block, position);
    const bytes = block.subarray(0, Math.min(count, SECTOR_BYTES));
    const found = decodeCopy(file.path, bytes);
    // The length of an invalid copy is unknown, so check the padding only after its sector.
    const end = typeof found === "string" ? SECTOR_BYTES : Number(checksummedSize(MAGIC, bytes));
    const stray = block.findIndex((byte, at) => at >= end && byte !== 0);
    copies.push({ name, position, found, strayByteOffset: stray < 0 ? null : position + stray });
  }
  let newest: HardStateReading["newest"] = null;
  for (const { found } of copies) {
    if (typeof found === "string") continue;
    if (newest === null || found.generation > newest.generation) newest = found;
  }
  return { copies, newest };
}

async function recoverHardState(file: File): Promise<RecoveredHardState> {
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
  for (const { name, position, found, strayByteOffset } of copies) {
    // Rewrite valid copies too, because readable data may not be durable after a kill or a failed
    // sync. The copy's sector is written atomically, even if the write includes the padding.
    file.write([strayByteOffset === null ? copy : block], position);
    await syncFile(file);
    // An outdated copy is not reported, because it is normal after a crash during a save.
    if (typeof found === "string") {
      notes.push(
        `Copy ${name} of the hard state was damaged (${found}): restored it from the other copy`,
      );
    } else if (strayByteOffset !== null) {
      notes.push(`Cleared unexpected non-zero bytes after copy ${name} of the hard state`);
    }
  }
  return { state, generation, note: notes.length === 0 ? null : notes.join("; ") };
}

async function writeCopies(file: File, bytes: Uint8Array): Promise<void> {
  assert(
    bytes.length === SECTOR_BYTES,
    () => `a copy has ${bytes.length} bytes, expected one sector`,
  );
  for (const { position } of COPIES) {
    file.write([bytes], position);
    await syncFile(file);
  }
}

function encodeCopy(state: HardState, generation: number): Uint8Array {
  const header = { magic: MAGIC, formatVersion: HARD_STATE_FORMAT_VERSION, generation };
  const bytes = encodeChecksummed(header, encodeHardState(state));
  assert(
    bytes.length <= SECTOR_BYTES,
    () => `a copy of ${bytes.length} bytes does not fit in a sector`,
  );
  const copy = new Uint8Array(SECTOR_BYTES);
  copy.set(bytes);
  return copy;
}

function decodeCopy(path: string, bytes: Uint8Array): HardStateCopy["found"] {
  const checked = decodeChecksummed(MAGIC, bytes);
  if (typeof checked === "string") return checked;
  checkFormatVersion(path, checked.formatVersion, HARD_STATE_FORMAT_VERSION);
  try {
    return { state: decodeHardState(checked.message), generation: checked.generation };
  } catch (error) {
    if (error instanceof ProtocolError) return error.message;
    throw error;
  }
}
