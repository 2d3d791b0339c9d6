/**
 * Reads and writes incident files. The format is gzip-compressed JSON Lines, so that users can
 * inspect a file before they share it. The first line is the header. Each further line is one turn
 * of one node (see runs.ts for turns and tracks):
 *
 * ```
 * [TRACK, MILLISECONDS, [RECORD, …], [CAUSE, …]]
 * ```
 *
 * A record is either an object (see black_box/box_record.ts) or a row of numbers whose fields are
 * named in the header.
 *
 * Each message that arrives in the turn has one CAUSE, which identifies its send by counting sends
 * backwards in the file. 1 is the most recent send, and 0 means that the send was not recorded.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import { NO_INCIDENT_FIX } from "./incident_advice.ts";
import type { BoxRecord, CoreOutputRecord } from "../../server/black_box/box_record.ts";
import type { StoredRecord } from "../../server/black_box/packing.ts";
import { ROW_FIELDS } from "../../server/black_box/rows.ts";
import { BadDataError } from "../../base/errors.ts";
import { INCIDENT_LINE_CHARACTERS_MAX } from "../../base/limits.ts";
import type { Address, NodeId } from "../../base/types.ts";
import { decodeStored } from "./runs.ts";

/** The format version that this release writes, and the newest that it reads. */
export const INCIDENT_VERSION = 1;

export interface IncidentHeader {
  /** The format version. */
  readonly incident: number;
  /** The wall-clock time at 0 ms, in Unix milliseconds. It is the median of the nodes' clocks. */
  readonly startsAtMs: number;
  readonly durationMs: number;
  readonly turnsCount: number;
  /** The node id of each track. A node has one track for each data directory that it has used. */
  readonly tracks: readonly NodeId[];
  /** Present only if the user chose to include the addresses. */
  readonly names?: Readonly<Record<NodeId, Address>>;
  /** The field names for each type of numeric row. */
  readonly rows: Readonly<Record<number, string>>;
}

/** The last record of a run. */
export interface RunEnd {
  readonly type: "end";
}

export type IncidentLine = readonly [
  track: number,
  atMs: number,
  stored: readonly (StoredRecord | RunEnd)[],
  causes?: readonly number[],
];

/** A decoded record. Sends are numbered from 1. */
export type IncidentRecord =
  | Exclude<BoxRecord, { readonly type: "send" | "input" }>
  | (Extract<CoreOutputRecord, { readonly type: "send" }> & { readonly number: number })
  /** `cause` is the number of the matching send, or 0 if the file has none. */
  | (Extract<BoxRecord, { readonly type: "input" }> & { readonly cause: number })
  | RunEnd;

/** The records of one node at one point in time. */
export interface IncidentTurn {
  readonly track: number;
  readonly nodeId: NodeId;
  /** Milliseconds since the start of the incident. Never decreases. */
  readonly atMs: number;
  readonly records: readonly IncidentRecord[];
}

export interface Incident {
  readonly header: IncidentHeader;
  /**
   * All turns in causal order, in batches. Can be iterated only once. Throws a `BadDataError` if
   * the file is damaged.
   */
  readonly turns: AsyncIterable<readonly IncidentTurn[]>;
}

/** Approximate number of characters to pass to the compressor at a time. */
const CHUNK_CHARACTERS = 256 * 1024;

export async function packIncident(
  header: IncidentHeader,
  lines: Iterator<IncidentLine>,
): Promise<Uint8Array> {
  const encoder = new TextEncoder();
  const text = new ReadableStream<BufferSource>({
    start: (controller) => controller.enqueue(encoder.encode(`${JSON.stringify(header)}\n`)),
    pull(controller): void {
      let part = "";
      while (part.length < CHUNK_CHARACTERS) {
        const line = lines.next();
        if (line.done === true) break;
        part += `${JSON.stringify(line.value)}\n`;
      }
      if (part === "") controller.close();
      else controller.enqueue(encoder.encode(part));
    },
  });
  const packed = new Response(text.pipeThrough(new CompressionStream("gzip")));
  return new Uint8Array(await packed.arrayBuffer());
}

/**
 * Parses the header, and prepares to read the turns. Also accepts a decompressed file.
 *
 * @throws {BadDataError} If the bytes are not an incident file, or have a newer format version.
 */
export async function openIncident(bytes: Uint8Array): Promise<Incident> {
  const parts = readLineBatches(bytes);
  const [first = "", ...rest] = (await parts.next()).value ?? [];
  const header = parseHeader(first);
  async function* turns(): AsyncGenerator<IncidentTurn[]> {
    const reader = new TurnReader(header);
    yield rest.map((line) => reader.read(line));
    for await (const lines of parts) yield lines.map((line) => reader.read(line));
    if (reader.turnsCount !== header.turnsCount) {
      throw corruptIncidentError(
        `it has ${reader.turnsCount} records, expected ${header.turnsCount}`,
      );
    }
  }
  return { header, turns: turns() };
}

export function corruptIncidentError(why: string, options?: ErrorOptions): BadDataError {
  const fix = ["copy the original file again, in binary mode"];
  return new BadDataError(`The incident file is damaged: ${why}`, fix, options);
}

/** Yields the non-empty lines of the file in batches. No batch is empty. */
async function* readLineBatches(bytes: Uint8Array): AsyncGenerator<string[], undefined> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const part of decompressedChunks(bytes)) {
    const lines = decoder.decode(part, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    if (rest.length > INCIDENT_LINE_CHARACTERS_MAX) {
      throw corruptIncidentError("a line is too long");
    }
    const filled = lines.filter((line) => line.trim() !== "");
    if (filled.length > 0) yield filled;
  }
  if (rest.trim() !== "") yield [rest];
}

/**
 * Limits memory use, because a runtime may return all the decompressed output of one chunk at once.
 */
const GZIP_CHUNK_BYTES = 16 * 1024;

async function* decompressedChunks(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  let at = 0;
  const parts = new ReadableStream<BufferSource>({
    pull(controller): void {
      if (at >= bytes.length) controller.close();
      else controller.enqueue(new Uint8Array(bytes.subarray(at, at += GZIP_CHUNK_BYTES)));
    },
  });
  const isPacked = bytes[0] === 0x1f && bytes[1] === 0x8b;
  const reader = (isPacked ? parts.pipeThrough(new DecompressionStream("gzip")) : parts)
    .getReader();
  for (;;) {
    const { done, value } = await reader.read().catch((cause) => {
      throw corruptIncidentError("it cannot be fully decompressed", { cause });
    });
    if (done) return;
    yield value as Uint8Array;
  }
}

function parseHeader(line: string): IncidentHeader {
  const header = parseJsonOrNull(line) as Partial<IncidentHeader> | null;
  if (typeof header?.incident !== "number") {
    throw new BadDataError("The file is not an incident file", [NO_INCIDENT_FIX]);
  }
  if (header.incident > INCIDENT_VERSION) {
    throw new BadDataError(
      `Cannot read the incident file: it has format version ${header.incident}, but this binary ` +
        `supports only up to ${INCIDENT_VERSION}`,
      ["use the release that saved the file, or a newer one"],
    );
  }
  const { startsAtMs, durationMs, turnsCount, tracks } = header;
  if (!Array.isArray(tracks) || !isNumberArray([startsAtMs, durationMs, turnsCount, ...tracks])) {
    throw corruptIncidentError("its header lacks a field");
  }
  return header as IncidentHeader;
}

function parseJsonOrNull(line: string): unknown {
  return orElse(() => JSON.parse(line), null);
}

function isNumberArray(values: unknown): boolean {
  return Array.isArray(values) && values.every((value) => Number.isFinite(value));
}

class TurnReader {
  turnsCount = 0;
  readonly #header: IncidentHeader;
  #sendsCount = 0;
  #lastMs = 0;

  constructor(header: IncidentHeader) {
    this.#header = header;
  }

  read(text: string): IncidentTurn {
    this.turnsCount += 1;
    const line = parseJsonOrNull(text);
    const [track, atMs, stored, causes = []] = (Array.isArray(line) ? line : []) as unknown[];
    const nodeId = typeof track === "number" ? this.#header.tracks[track] : undefined;
    const isTurn = nodeId !== undefined && typeof atMs === "number" && atMs >= this.#lastMs &&
      Array.isArray(stored) && stored.every(isStoredRecord) && isNumberArray(causes);
    if (!isTurn) throw corruptIncidentError(`line ${this.turnsCount + 1} is not a valid record`);
    this.#lastMs = atMs;
    const distances = (causes as number[]).values();
    const records = stored.map(decodeStored).map((record): IncidentRecord => {
      if (record.type === "send") return { ...record, number: this.#sendsCount += 1 };
      if (record.type !== "input") return record;
      const { input } = record;
      const distance = input.type === "message" ? distances.next().value ?? 0 : 0;
      return { type: "input", input, cause: distance > 0 ? this.#sendsCount + 1 - distance : 0 };
    });
    return { track: track as number, nodeId, atMs, records };
  }
}

function isStoredRecord(value: unknown): value is StoredRecord {
  if (Array.isArray(value)) return isNumberArray(value) && ROW_FIELDS[value[0]] !== undefined;
  const { type, input, send } = (value ?? {}) as Record<string, { type?: unknown } | undefined>;
  if (typeof type !== "string") return false;
  return typeof (type === "input" ? input : type === "send" ? send : { type })?.type === "string";
}
