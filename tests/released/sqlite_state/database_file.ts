/**
 * A SQLite file that can be streamed as a snapshot while commands continue to change it.
 *
 * In WAL mode, SQLite appends changes to a write-ahead log, and only a checkpoint copies them into
 * the main file. While checkpoints are paused, the main file is therefore a frozen copy of the
 * state. A snapshot is a header with two sizes, the main file, and the write-ahead log at the time.
 */
import * as fs from "node:fs";
import { type Database, openDatabase } from "./sqlite.ts";

const MAGIC = 0x53514c31;
const HEADER_BYTES = 20;
const CHUNK_BYTES = 64 * 1024;

export class DatabaseFile {
  readonly database: Database;
  readonly #path: string;
  #snapshotCount = 0;
  #isDiscarded = false;

  constructor(path: string) {
    this.#path = path;
    this.database = openDatabase(path);
    try {
      // The file needs no fsync, because the node rebuilds it at every start.
      this.database.exec(`
        PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
        PRAGMA journal_size_limit = 8388608; PRAGMA foreign_keys = ON;
        SELECT count(*) FROM sqlite_schema`);
    } catch (error) {
      this.database.close();
      throw error;
    }
  }

  /**
   * Writes a snapshot to a new file. The writes are synchronous, so that the simulator can run
   * them. The node still handles other events between the chunks.
   */
  static async restore(path: string, chunks: AsyncIterable<Uint8Array>): Promise<DatabaseFile> {
    try {
      await writeSnapshot(path, chunks);
      return new DatabaseFile(path);
    } catch (error) {
      removeFiles(path);
      throw error;
    }
  }

  *snapshot(): Generator<Uint8Array, void> {
    const files: number[] = [];
    try {
      if (this.#snapshotCount++ === 0) {
        this.database.exec("PRAGMA wal_checkpoint(TRUNCATE); PRAGMA wal_autocheckpoint = 0");
      }
      // The write-ahead log is empty here, unless an earlier snapshot is still being read.
      const copy = `${this.#path}-copy`;
      fs.copyFileSync(`${this.#path}-wal`, copy);
      for (const path of [this.#path, copy]) files.push(fs.openSync(path, "r"));
      fs.rmSync(copy);
      const header = new DataView(new ArrayBuffer(HEADER_BYTES));
      header.setUint32(0, MAGIC);
      files.forEach((file, at) => header.setFloat64(4 + 8 * at, fs.fstatSync(file).size));
      yield new Uint8Array(header.buffer);
      for (const file of files) {
        const chunk = new Uint8Array(CHUNK_BYTES);
        for (let size; (size = fs.readSync(file, chunk)) > 0;) yield chunk.slice(0, size);
      }
    } finally {
      for (const file of files) fs.closeSync(file);
      if (--this.#snapshotCount === 0) {
        this.database.exec("PRAGMA wal_autocheckpoint = 1000");
        if (this.#isDiscarded) this.discard();
      }
    }
  }

  /** Closes and deletes the file. Closing runs a checkpoint, so it waits for open snapshots. */
  discard(): void {
    this.#isDiscarded = true;
    if (this.#snapshotCount > 0) return;
    this.database.close();
    removeFiles(this.#path);
  }
}

async function writeSnapshot(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const header = new Uint8Array(HEADER_BYTES);
  const fields = new DataView(header.buffer);
  const invalid = () => new Error("The data is not a snapshot of the SQLite state machine");
  let position = 0;
  for await (let chunk of chunks) {
    const inHeader = chunk.subarray(0, Math.max(0, HEADER_BYTES - position));
    if (inHeader.length > 0) header.set(inHeader, position);
    position += inHeader.length;
    chunk = chunk.subarray(inHeader.length);
    if (chunk.length === 0) continue;
    if (fields.getUint32(0) !== MAGIC) throw invalid();
    const mainBytes = Math.max(0, HEADER_BYTES + fields.getFloat64(4) - position);
    if (mainBytes > 0) fs.appendFileSync(path, chunk.subarray(0, mainBytes));
    if (mainBytes < chunk.length) fs.appendFileSync(`${path}-wal`, chunk.subarray(mainBytes));
    position += chunk.length;
  }
  const totalBytes = HEADER_BYTES + fields.getFloat64(4) + fields.getFloat64(12);
  if (position <= HEADER_BYTES || position !== totalBytes) throw invalid();
}

function removeFiles(path: string): void {
  for (const suffix of ["", "-wal"]) fs.rmSync(path + suffix, { force: true });
}
