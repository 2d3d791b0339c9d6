/**
 * The file `write_hash`, which records the write hash of a typed state machine at one applied
 * entry (driver/typed/replay_check.ts). A node can start without this file.
 *
 * The file has two slots, at the offsets 0 and 4096. Each is a checked message (checked_message.ts)
 * that contains JSON. Writes alternate between the slots, so a torn write leaves the previous
 * record intact. They overwrite in place, so they need no free space and no directory sync.
 *
 * @module
 */
import { type File, FileError } from "../../../base/runtime/runtime.ts";
import {
  AGENDA_FORMAT,
  type Index,
  type LogTimeMs,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import { decodeChecksummed, encodeChecksummed } from "../checked_message.ts";
import { syncFile } from "../sync_file.ts";
import type { DataDirectory } from "./data_directory.ts";

export const WRITE_HASH_FILE = "write_hash";

const MAGIC = "wrothash";
const SLOT_BYTES = 4096;

export interface WriteHashRecord {
  readonly index: Index;
  /** The term and the log time identify the entry, because a repaired log can reuse its index. */
  readonly term: Term;
  readonly logTimeMs: LogTimeMs;
  readonly hash: number;
  /** Only in records of older releases: the leader that had the hash. The term and time are then 0. */
  readonly leaderId?: NodeId;
}

type Directory = Pick<DataDirectory, "files" | "path" | "identity">;

/** Calls must not overlap. */
export class WriteHashFile {
  readonly #directory: Directory;
  #generation = 0;
  #isNameDurable = false;

  constructor(directory: Directory) {
    this.#directory = directory;
  }

  /** Returns the newest intact record. Returns null if another cluster or instance wrote it. */
  async read(): Promise<WriteHashRecord | null> {
    const bytes = new Uint8Array(2 * SLOT_BYTES);
    await this.#use("read", (file) => file.read(bytes, 0)).catch((error) => {
      if (!(error instanceof FileError) || error.code !== "ENOENT") throw error;
    });
    const [newest] = [0, SLOT_BYTES]
      .map((offset) => decodeChecksummed(MAGIC, bytes.subarray(offset)))
      .filter((slot) => typeof slot !== "string")
      .sort((one, other) => other.generation - one.generation);
    if (newest === undefined) return null;
    this.#generation = newest.generation;
    const { owner, ...record } = JSON.parse(new TextDecoder().decode(newest.message));
    return owner === this.#owner ? record : null;
  }

  async write(record: WriteHashRecord): Promise<void> {
    const generation = this.#generation + 1;
    const json = new TextEncoder().encode(JSON.stringify({ owner: this.#owner, ...record }));
    const header = { magic: MAGIC, formatVersion: AGENDA_FORMAT, generation };
    const bytes = encodeChecksummed(header, json);
    const offset = generation % 2 * SLOT_BYTES;
    await this.#use("write", async (file) => {
      if (file.writeAside === undefined) file.write([bytes], offset);
      else await file.writeAside(bytes, offset);
      await syncFile(file);
    });
    this.#generation = generation;
    if (!this.#isNameDurable) await this.#directory.files.syncDirectory(this.#directory.path);
    this.#isNameDurable = true;
  }

  /** Durably removes both records. */
  erase(): Promise<void> {
    return this.#use("write", async (file) => {
      await file.truncate(0);
      await syncFile(file);
    });
  }

  /** A restore, a recovery and a rejoin each change one of these ids. */
  get #owner(): string {
    const { clusterId, instanceId } = this.#directory.identity;
    return `${clusterId}/${instanceId}`;
  }

  async #use(mode: "read" | "write", action: (file: File) => Promise<unknown>): Promise<void> {
    const { files, path } = this.#directory;
    const file = await files.open(`${path}/${WRITE_HASH_FILE}`, mode);
    await action(file).finally(() => file.close());
  }
}
