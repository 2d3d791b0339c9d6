/**
 * Shows an observer every read and write that this process's SQLite makes on one database file and
 * its WAL. It replaces `xOpen` in SQLite's VFS, and `xRead` and `xWrite` in each of those files.
 *
 * The observer divides a file into _blocks_, and always sees whole ones. SQLite also reads a part of
 * a block, such as the end of a large value, and several blocks at once, such as a frame with its
 * header. It receives no byte of a block that the observer has not accepted.
 *
 * @module
 */
import { putUint32 } from "../../base/bytes.ts";
import { fs } from "../../base/runtime/lazy_builtins.ts";
import type { ForeignFunction, IntegerType, Signature } from "../foreign.ts";
import { requireFunction } from "../memory_file.ts";
import { findDefaultVfs } from "./default_vfs.ts";
import {
  allocate,
  copyMemory,
  readPointer,
  requireForeign,
  writePointer,
} from "./native_memory.ts";
import { libraryWithSymbol } from "./symbol_library.ts";

export interface Block {
  readonly index: number;
  readonly start: number;
  readonly length: number;
}

/** The methods run within SQLite, so they must not use it. An exception fails SQLite's call. */
export interface FileObserver {
  /** A read that ends within this many bytes of the file's start is not observed. */
  readonly unobservedBytes: number;
  blockAt(position: number): Block;
  /** Returns false to fail the read. `bytes` is valid only during the call. */
  acceptsRead(index: number, bytes: Uint8Array): boolean;
  onWritten(index: number, bytes: Uint8Array): void;
}

/** Offsets in `sqlite3_vfs` and `sqlite3_io_methods`. */
const VFS = { fileBytes: 4, open: 40 };
const METHODS = { version: 0, close: 8, read: 16, write: 24 };
/** Version 2 of the methods lacks `xFetch`, whose memory mapping would bypass `xRead`. */
const METHODS_VERSION = 2;
const METHODS_BYTES = 136;
const OPEN_FLAGS = { readOnly: 0x1, database: 0x100, wal: 0x80000 };
const RESULT = { ok: 0, ioError: 10, shortRead: 522, wrongData: 8202 };
const BLOCK_BYTES_MAX = 65_536;

type CallbackSignature = Signature<IntegerType>;
const OPEN: CallbackSignature = { args: ["i64", "i64", "i64", "i32", "i64"], result: "i32" };
const TRANSFER: CallbackSignature = { args: ["i64", "i64", "i32", "i64"], result: "i32" };
const CLOSE: CallbackSignature = { args: ["i64"], result: "i32" };

/** `xRead` or `xWrite`. */
type Transfer = (file: number, buffer: number, length: number, position: number) => number;

interface Transfers {
  readonly read: Transfer;
  readonly write: Transfer;
}

/**
 * Observes the files that SQLite opens from now on, and returns a function that ends this for later
 * files. The database file must exist. Throws if the hook cannot be installed.
 */
export function observeSqliteFiles(
  databasePath: string,
  observers: { readonly database: FileObserver; readonly wal: FileObserver },
): () => void {
  // SQLite resolves symbolic links before it opens a file.
  const path = fs.realpathSync(databasePath);
  const [databaseName, walName] = [fileName(path), fileName(`${path}-wal`)];
  const compareText = requireFunction("strcmp", ["i64", "i64"]);
  const vfs = findDefaultVfs();
  const openAddress = readPointer(vfs + VFS.open);
  const open = functionAt(openAddress, OPEN);
  const plain = findTransfers(vfs, open, databaseName);
  const hookDatabase = fileHook(observedTransfers(plain, observers.database));
  const hookWal = fileHook(observedTransfers(plain, observers.wal));

  const observedOpen = callback(OPEN, (_, name, file, flags, flagsOut) => {
    const result = open(vfs, name, file, flags, flagsOut);
    const isDatabaseOrWal = (flags & (OPEN_FLAGS.database | OPEN_FLAGS.wal)) !== 0;
    if (result !== RESULT.ok || !isDatabaseOrWal || name === 0) return result;
    // An extension may open a database of its own.
    if (compareText(name, databaseName) === 0) hookDatabase(file);
    else if (compareText(name, walName) === 0) hookWal(file);
    return result;
  });
  writePointer(vfs + VFS.open, observedOpen);
  return () => writePointer(vfs + VFS.open, openAddress);
}

/**
 * Returns the VFS's own `xRead` and `xWrite`, which are the same for all its files. It opens the
 * database file in advance, because Deno cannot create a function while SQLite opens one.
 */
function findTransfers(vfs: number, open: ForeignFunction, name: number): Transfers {
  const [fileBytes] = new Int32Array(requireForeign().memoryAt(vfs + VFS.fileBytes, 4));
  const file = allocate(fileBytes!).address;
  const flags = OPEN_FLAGS.readOnly | OPEN_FLAGS.database;
  if (open(vfs, name, file, flags, 0) !== RESULT.ok) throw new Error("cannot open the database");
  const methods = readPointer(file);
  functionAt(readPointer(methods + METHODS.close), CLOSE)(file);
  return {
    read: functionAt(readPointer(methods + METHODS.read), TRANSFER),
    write: functionAt(readPointer(methods + METHODS.write), TRANSFER),
  };
}

/**
 * Returns a function that makes an open `sqlite3_file` use these transfers. The file keeps its other
 * methods, which differ between a database and a WAL.
 */
function fileHook({ read, write }: Transfers): (file: number) => void {
  const [readAddress, writeAddress] = [callback(TRANSFER, read), callback(TRANSFER, write)];
  const methods = allocate(METHODS_BYTES);
  return (file) => {
    copyMemory(methods.address, readPointer(file), METHODS_BYTES);
    putUint32(methods.bytes, METHODS.version, METHODS_VERSION);
    writePointer(methods.address + METHODS.read, readAddress);
    writePointer(methods.address + METHODS.write, writeAddress);
    writePointer(file, methods.address);
  };
}

function observedTransfers(plain: Transfers, observer: FileObserver): Transfers {
  const { read: plainRead, write: plainWrite } = plain;
  const scratch = allocate(BLOCK_BYTES_MAX);
  /** A view for each length of a block, so that no call allocates one. */
  const views: Uint8Array[] = [];
  const viewOf = ({ length }: Block): Uint8Array =>
    views[length] ??= scratch.bytes.subarray(0, length);

  const read: Transfer = (file, buffer, length, position) => {
    const end = position + length;
    if (end <= observer.unobservedBytes) return plainRead(file, buffer, length, position);
    let result = RESULT.ok;
    for (let at = position; at < end;) {
      const block = observer.blockAt(at);
      // A short read fills the rest of the block with zeros.
      result = plainRead(file, scratch.address, block.length, block.start);
      if (result !== RESULT.ok && result !== RESULT.shortRead) return result;
      if (!observer.acceptsRead(block.index, viewOf(block))) return RESULT.wrongData;
      const count = Math.min(end, block.start + block.length) - at;
      copyMemory(buffer + at - position, scratch.address + at - block.start, count);
      at += count;
    }
    return result;
  };

  const write: Transfer = (file, buffer, length, position) => {
    const end = position + length;
    const result = plainWrite(file, buffer, length, position);
    if (result !== RESULT.ok) return result;
    for (let at = position; at < end;) {
      const block = observer.blockAt(at);
      const isWhole = block.start >= position && block.start + block.length <= end;
      if (isWhole) copyMemory(scratch.address, buffer + block.start - position, block.length);
      else plainRead(file, scratch.address, block.length, block.start);
      observer.onWritten(block.index, viewOf(block));
      at = block.start + block.length;
    }
    return result;
  };

  return { read, write };
}

/** A callback must not throw, because the runtime would then report success to SQLite. */
function callback(signature: CallbackSignature, body: (...args: number[]) => number): number {
  return requireForeign().callback(signature, (...args) => {
    try {
      return body(...args);
    } catch {
      return RESULT.ioError;
    }
  });
}

function functionAt(address: number, signature: Signature): ForeignFunction {
  const foreign = requireForeign();
  if (!("Deno" in globalThis)) return foreign.functionAt(address, signature);
  // Deno panics if the result of `functionAt` is called while a database opens.
  return foreign.functionIn(libraryWithSymbol("target", address), "target", signature);
}

/** Returns the address of a file's name. SQLite expects zeros before and after it. */
function fileName(path: string): number {
  const paddingBytes = 8;
  const encoded = new TextEncoder().encode(path);
  const { address, bytes } = allocate(encoded.length + 2 * paddingBytes);
  bytes.set(encoded, paddingBytes);
  return address + paddingBytes;
}
