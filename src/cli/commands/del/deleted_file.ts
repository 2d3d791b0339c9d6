/**
 * Reads and writes the files in which `raft del` saves keys before it deletes them. The format is
 * JSON Lines:
 *
 * ```
 * {"deletedKeys":1,"clusterId":"…","revision":7,"key":"PREFIX"}    header
 * {"key":"a","value":"1","lease":5}          one line per key; a TTL is "deadlineMs" in log time
 * {"isComplete":true,"hasLifetimes":true}    end of the initial copy
 * {"key":"a","isGone":true}                  changes between the copy and the deletion;
 * {"key":"b","value":"2"}                    the last line for a key wins
 * {"deletedAt":9}                            omitted if the outcome of the deletion is unknown
 * ```
 *
 * Only the user can read these files. They are stored in the user's state directory, because files
 * in a script's working directory could be published or cleaned up by accident.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import { BadDataError } from "../../../base/errors.ts";
import { DELETED_FILE_DAYS } from "../../../base/limits.ts";
import { parentDirectory } from "../../../base/runtime/file_path.ts";
import type { HostProcess } from "../../../base/runtime/process.ts";
import type { File, FileSystem } from "../../../base/runtime/runtime.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import type { Index } from "../../../base/types.ts";
import type { KvCopiedEntry } from "../../../wire/key_value/kv_messages.ts";
import { keyFields, valueFields } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { commandHint, flagWithValue } from "../../line/suggested_command.ts";
import { decodeBytesField, parseObject } from "../import/key_line.ts";
import { numberLines } from "../import/number_lines.ts";
import type { JsonObject } from "../../format/json.ts";

const FORMAT = 1;
const READ_BYTES = 256 * 1024;
const DAY_MS = 24 * 60 * 60 * 1000;
/** Matches the name of a saved file, and captures its creation time. */
const NAME = /^deleted-(\d{4}-\d\d-\d\dT\d\d)(\d\d)(\d\d)Z-[0-9a-f]{8}\.jsonl(\.partial)?$/;
const PARTIAL = ".partial";

/** `value` is null if the key no longer exists. */
export type KeyState = KvCopiedEntry | { readonly key: Uint8Array; readonly value: null };

/** The header of a saved file. */
export interface FileHeader {
  readonly clusterId: string;
  /** The revision of the saved keys. A write after this revision is newer than the file. */
  readonly revision: Index;
  /**
   * The prefix of all keys in the file. Access rules may forbid the user to read keys outside it.
   */
  readonly prefix: Uint8Array;
}

/** Returns null if the user has no home directory. */
function userStateDirectory({ environment }: HostProcess): string | null {
  const { XDG_STATE_HOME: state, HOME: home, LOCALAPPDATA: windows } = environment;
  if (state?.startsWith("/")) return `${state}/raft`;
  if (home?.startsWith("/")) return `${home.replace(/\/$/, "")}/.local/state/raft`;
  return windows ? `${windows}/raft` : null;
}

interface FoundFile {
  readonly path: string;
  readonly createdAtMs: number;
  readonly isPartial: boolean;
}

/** Lists the saved files in the user's state directory, newest first. */
export async function findDeletedFiles(
  context: CommandContext,
): Promise<FoundFile[]> {
  const { files } = await context.runtime();
  const folder = userStateDirectory(context.host);
  const names = folder === null ? [] : await files.readDirectory(folder).catch(() => []);
  return names.filter((name) => NAME.test(name)).reverse().map((name) => ({
    path: `${folder}/${name}`,
    createdAtMs: Date.parse(name.replace(NAME, "$1:$2:$3Z")),
    isPartial: name.endsWith(PARTIAL),
  }));
}

function keyStateToJson(state: KeyState): JsonObject {
  if (state.value === null) return { ...keyFields(state.key), isGone: true };
  const { key, value, leaseId, deadlineMs } = state;
  return {
    ...keyFields(key),
    ...valueFields(value),
    ...(leaseId === 0 ? {} : { lease: leaseId }),
    ...(deadlineMs === 0 ? {} : { deadlineMs }),
  };
}

/** The methods throw a `FileError` on failure. */
export class DeletedFileWriter {
  readonly #files: FileSystem;
  readonly #file: File;
  #writtenBytes = 0;
  #isComplete = false;

  private constructor(files: FileSystem, file: File) {
    this.#files = files;
    this.#file = file;
  }

  /**
   * Also removes expired files. Falls back to a temporary directory if the state directory is
   * unusable.
   */
  static async create(
    context: CommandContext,
    { prefix, ...header }: FileHeader,
  ): Promise<DeletedFileWriter> {
    const { files, random } = await context.runtime();
    const now = new Date();
    for (const { path, createdAtMs } of await findDeletedFiles(context)) {
      const isOld = now.getTime() - createdAtMs > DELETED_FILE_DAYS * DAY_MS;
      // Another process may have removed the file first.
      if (isOld) await files.remove(path).catch(() => {});
    }
    const time = now.toISOString().replace(/:|\.\d+/g, "");
    const name = `deleted-${time}-${random.uint32().toString(16).padStart(8, "0")}.jsonl`;
    const openIn = async (folder: string): Promise<File> => {
      await files.makeDirectory(folder);
      return await files.open(`${folder}/${name}${PARTIAL}`, "create", { staysOwn: true });
    };
    const folder = userStateDirectory(context.host);
    const file = (folder === null ? null : await openIn(folder).catch(() => null)) ??
      await openIn(await context.host.files.makeTemporaryDirectory("raft-deleted-"));
    const writer = new DeletedFileWriter(files, file);
    try {
      writer.#write([{ deletedKeys: FORMAT, ...header, ...keyFields(prefix) }]);
    } catch (error) {
      await writer.discard();
      throw error;
    }
    return writer;
  }

  get path(): string {
    return this.#isComplete ? this.#file.path.slice(0, -PARTIAL.length) : this.#file.path;
  }

  /** Appends keys. After `markComplete()`, the appended lines record later changes to the keys. */
  add(states: Iterable<KeyState>): void {
    this.#write(Array.from(states, keyStateToJson));
  }

  /** Marks the initial copy as complete and removes the `.partial` suffix. */
  async markComplete(): Promise<void> {
    this.#write([{ isComplete: true, hasLifetimes: true }]);
    await this.#files.rename(this.path, this.path.slice(0, -PARTIAL.length));
    this.#isComplete = true;
  }

  /** Marks the file as containing exactly the keys that were deleted at `revision`. */
  deletedAt(revision: Index): void {
    this.#write([{ deletedAt: revision }]);
  }

  /** Fsyncs the file and its directory. */
  async sync(): Promise<void> {
    const error = await new Promise<Error | null>((resolve) => this.#file.sync(resolve));
    if (error !== null) throw error;
    await this.#files.syncDirectory(parentDirectory(this.path));
  }

  async close(): Promise<void> {
    await this.#file.close();
  }

  async discard(): Promise<void> {
    await this.close();
    await this.#files.remove(this.path);
  }

  #write(lines: readonly JsonObject[]): void {
    const text = lines.map((line) => `${JSON.stringify(line)}\n`).join("");
    const bytes = new TextEncoder().encode(text);
    this.#file.write([bytes], this.#writtenBytes);
    this.#writtenBytes += bytes.length;
  }
}

/** A saved file that has been validated. */
export interface DeletedFile extends FileHeader {
  /** The approximate number of keys. A key that changed during the copy may be counted twice. */
  readonly count: number;
  /** True if the file includes every write up to the deletion. */
  readonly isExact: boolean;
  /** False if the nodes were too old to report expiry times. */
  readonly hasLifetimes: boolean;
  /** Reads the file again and yields the final state of each key. */
  entries(): AsyncGenerator<KvCopiedEntry, void>;
}

async function* readFileChunks(
  context: CommandContext,
  path: string,
): AsyncGenerator<Uint8Array, void> {
  const file = await (await context.runtime()).files.open(path, "read");
  try {
    for (let position = 0;; position += READ_BYTES) {
      const chunk = new Uint8Array(READ_BYTES);
      const count = await file.read(chunk, position);
      yield chunk.subarray(0, count);
      if (count < READ_BYTES) return;
    }
  } finally {
    await file.close();
  }
}

function readIntegerField(line: JsonObject, field: string): number {
  const { [field]: number = 0 } = line;
  if (typeof number === "number" && Number.isSafeInteger(number) && number >= 0) return number;
  throw new UsageError(`"${field}" is not a non-negative integer`);
}

function parseKeyState(line: JsonObject): KeyState {
  const key = decodeBytesField(line, { field: "key", encoding: "keyEncoding" }).slice();
  if (line["isGone"] === true) return { key, value: null };
  const value = decodeBytesField(line, { field: "value", encoding: "encoding" }).slice();
  return {
    key,
    value,
    leaseId: readIntegerField(line, "lease"),
    deadlineMs: readIntegerField(line, "deadlineMs"),
  };
}

/** Returns null if the line is not the header of a saved file. */
function parseHeader(text: string): FileHeader | null {
  try {
    const line = parseObject(text);
    const { deletedKeys, clusterId } = line;
    if (deletedKeys !== FORMAT || typeof clusterId !== "string") return null;
    const prefix = decodeBytesField(line, { field: "key", encoding: "keyEncoding" });
    return { clusterId, revision: readIntegerField(line, "revision"), prefix };
  } catch (error) {
    if (error instanceof UsageError) return null;
    throw error;
  }
}

/** Returns null if the file was not saved by `raft del`. */
export async function readHeader(
  context: CommandContext,
  path: string,
): Promise<FileHeader | null> {
  for await (const { text } of numberLines(readFileChunks(context, path))) return parseHeader(text);
  return null;
}

/**
 * Validates the whole file first, so that no keys are restored from a damaged file.
 *
 * @throws {BadDataError} If the file was not saved by `raft del`, or is damaged or incomplete.
 * @throws {FileError} If the file cannot be read.
 */
export async function openDeletedFile(context: CommandContext, path: string): Promise<DeletedFile> {
  if (await context.host.files.isStream(path)) {
    throw new UsageError(`Cannot read "${path}" twice: expected a regular file, not a pipe`);
  }
  const refuse = (why: string, fix: string): BadDataError =>
    new BadDataError(`Cannot restore keys from "${path}": ${why}`, [fix]);
  const header = await readHeader(context, path);
  if (header === null) {
    throw refuse(
      "the file was not saved by raft del",
      "if the file is an export, use: raft import FILE",
    );
  }
  const later = new Map<string, KeyState>();
  let [count, deletedAt, isComplete, hasLifetimes] = [0, 0, false, true];
  for await (const { number, text, fault } of numberLines(readFileChunks(context, path))) {
    try {
      if (fault !== null) throw new UsageError(fault);
      const line = parseObject(text);
      if ("deletedKeys" in line) continue;
      if ("isComplete" in line) [isComplete, hasLifetimes] = [true, line["hasLifetimes"] === true];
      else if ("deletedAt" in line) deletedAt = readIntegerField(line, "deletedAt");
      else {
        const state = parseKeyState(line);
        if (isComplete) later.set(toByteString(state.key), state);
        else count += 1;
      }
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      const why = `line ${number} is damaged or truncated: ${error.message}`;
      throw refuse(why, "copy the file again, or fix or remove that line");
    }
  }
  if (!isComplete) {
    throw refuse(
      "the file is incomplete",
      "if this file is a copy, copy the original again; if it is the original, there is nothing " +
        "to restore, because raft del stopped before it deleted the keys",
    );
  }
  async function* entries(): AsyncGenerator<KvCopiedEntry, void> {
    for await (const { text } of numberLines(readFileChunks(context, path))) {
      const line = parseObject(text);
      if ("isComplete" in line) break;
      const state = "deletedKeys" in line ? null : parseKeyState(line);
      if (state?.value && !later.has(toByteString(state.key))) yield state;
    }
    for (const state of later.values()) if (state.value !== null) yield state;
  }
  const revision = Math.max(header.revision, deletedAt);
  const isExact = deletedAt > 0;
  return { ...header, revision, count: count + later.size, isExact, hasLifetimes, entries };
}

export function undoCommand(context: CommandContext, path: string): string {
  return commandHint(context, ["undelete", flagWithValue("--file", path)]);
}
