/**
 * A _receipt_ is the id and the reply of a SQL call that has committed. With it, a later leader can
 * return a reply that was lost.
 *
 * A _change_ replicates the pages that one or more calls have written, and increases the version of
 * the database by one. It also carries their receipts as text, in the layout of
 * docs/internals/formats.md. Every server keeps the recent receipts in memory. They are not part of
 * the stored state or its hash.
 *
 * @module
 */

const CHANGES_MAX = 16_384;
const RING_BYTES_MAX = 8 * 1024 * 1024;
/** The limit for the replies in one change. */
const REPLY_BYTES_MAX = 256 * 1024;

/**
 * The budget for all replies, which otherwise fill the log and the archive. Each reply adds
 * `ALLOWANCE_BYTES` to a reserve, and then spends its own size. Only the leader keeps this count.
 * The other servers store what the change contains.
 */
const ALLOWANCE_BYTES = 4 * 1024;
const RESERVE_BYTES_MAX = 4 * 1024 * 1024;

const INITIAL_BUFFER_BYTES = 4 * 1024;

/** A reply has no line break, so its content cannot be mistaken for a receipt. */
const RECEIPT_START = "\n";
/** Replaces a reply that exceeds the limit or the budget. */
const TOO_LARGE = "!";

/**
 * Each phrase is stored as one control character, which JSON cannot contain. This table is part of
 * format 13, so it must never change.
 */
const PHRASES: readonly string[] = [
  '{"baton":null,"base_url":null,"results":[',
  '","base_url":null,"results":[',
  '{"type":"ok","response":{"type":"execute","result":',
  '{"type":"ok","response":{"type":"batch","result":{"step_results":[',
  '{"type":"ok","response":{"type":"store_sql"}},',
  '}}},{"type":"ok","response":{"type":"close"}}]}',
  '{"type":"ok","response":{"type":"',
  '{"cols":[],"rows":[],"affected_row_count":',
  ',"affected_row_count":',
  ',"last_insert_rowid":',
  '],"step_errors":[',
  "null,null,null,null,",
  '{"name":"',
  '","decltype":',
  '{"type":"integer","value":"',
  '{"type":"text","value":"',
];
const FIRST_CODE = 0x10;
// deno-lint-ignore no-control-regex
const ANY_CODE = /[\x10-\x1f]/g;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

interface Phrase {
  readonly code: number;
  readonly bytes: Uint8Array;
}

const ENCODED_PHRASES: readonly Phrase[] = PHRASES.map((text, index) => ({
  code: FIRST_CODE + index,
  bytes: encoder.encode(text),
}));
/** Each list keeps the order of `PHRASES`, because the first match applies. */
const PHRASES_BY_FIRST_BYTE: readonly (readonly Phrase[])[] = Array.from(
  { length: 256 },
  (_, byte) => ENCODED_PHRASES.filter(({ bytes }) => bytes[0] === byte),
);

/**
 * The reply of a call, or the reason why there is none:
 *
 * - `not_run`: no change contains the call.
 * - `too_large`: the call has committed, but its reply was not stored.
 * - `unfinished`: a change may contain a part of the call.
 * - `forgotten`: the ring lacks a change that may contain the call.
 */
export type CallOutcome = Uint8Array | "not_run" | "too_large" | "unfinished" | "forgotten";

/**
 * The receipts for the leader's next change. They are written as bytes, because a conversion of
 * each reply to a string and back is a noticeable part of the leader's time for a write.
 */
export class PendingReceipts {
  #buffer = new Uint8Array(INITIAL_BUFFER_BYTES);
  #length = 0;
  #replyBytes = 0;
  #reserveBytes = RESERVE_BYTES_MAX;

  /**
   * The reply is null if the call is still running, but the change may contain some of its writes.
   * That adds an empty receipt (`unfinished`), which a later receipt of the same call overrides.
   */
  add(id: string, reply: Uint8Array | null): void {
    this.#appendAscii(RECEIPT_START);
    this.#appendAscii(id);
    if (reply !== null) this.#appendReply(reply);
  }

  take(): Uint8Array {
    const receipts = this.#buffer.slice(0, this.#length);
    this.#length = 0;
    this.#replyBytes = 0;
    return receipts;
  }

  #appendReply(reply: Uint8Array): void {
    // The allowance comes first, so that the budget never refuses a reply below that size.
    this.#reserveBytes = Math.min(this.#reserveBytes + ALLOWANCE_BYTES, RESERVE_BYTES_MAX);
    const bytesMax = Math.min(this.#reserveBytes, REPLY_BYTES_MAX - this.#replyBytes);
    if (reply.length > bytesMax) return this.#appendAscii(TOO_LARGE);
    this.#ensureCapacity(reply.length);
    const storedBytes = compress(reply, this.#buffer, this.#length);
    this.#length += storedBytes;
    this.#replyBytes += storedBytes;
    this.#reserveBytes -= storedBytes;
  }

  #appendAscii(text: string): void {
    this.#ensureCapacity(text.length);
    for (let at = 0; at < text.length; at += 1) this.#buffer[this.#length++] = text.charCodeAt(at);
  }

  #ensureCapacity(addedBytes: number): void {
    if (this.#length + addedBytes <= this.#buffer.length) return;
    const larger = new Uint8Array(2 * (this.#length + addedBytes));
    larger.set(this.#buffer);
    this.#buffer = larger;
  }
}

interface StoredChange {
  readonly text: string;
  readonly bytes: number;
}

/** The receipts of the latest changes. A change is identified by the version that it replaces. */
export class ReceiptRing {
  /** Indexed by the version modulo `CHANGES_MAX`. */
  readonly #changes: (StoredChange | null)[] = new Array(CHANGES_MAX).fill(null);
  #bytes = 0;
  /** The ring has every change from `#firstVersion` up to, but without, `#nextVersion`. */
  #firstVersion = 0;
  #nextVersion = 0;

  add(version: number, receipts: Uint8Array): void {
    this.#skipTo(version);
    if (version - this.#firstVersion === CHANGES_MAX) this.#dropOldest();
    const bytes = receipts.length;
    this.#changes[version % CHANGES_MAX] = { text: decoder.decode(receipts), bytes };
    this.#bytes += bytes;
    this.#nextVersion += 1;
    while (this.#bytes > RING_BYTES_MAX) this.#dropOldest();
  }

  /**
   * Searches from the newest change back to `ticketVersion`. The sender learned that version from a
   * leader before it sent the call, so no earlier change can contain the call.
   */
  find(id: string, ticketVersion: number, currentVersion: number): CallOutcome {
    this.#skipTo(currentVersion);
    // This database never had that version, so its changes cannot prove that the call did not run.
    if (ticketVersion > currentVersion) return "forgotten";
    const start = RECEIPT_START + id;
    for (let version = currentVersion - 1; version >= ticketVersion; version -= 1) {
      if (version < this.#firstVersion) return "forgotten";
      const { text } = this.#changes[version % CHANGES_MAX]!;
      const at = text.lastIndexOf(start);
      if (at >= 0) return decodeOutcome(text.slice(at + start.length).split("\n", 1)[0]!);
    }
    return "not_run";
  }

  /**
   * Empties the ring if versions were skipped, because `find` can prove `not_run` only without
   * gaps. A restart, a snapshot, an import and a change from a release without receipts all skip
   * versions.
   */
  #skipTo(version: number): void {
    if (version === this.#nextVersion) return;
    while (this.#firstVersion < this.#nextVersion) this.#dropOldest();
    this.#firstVersion = this.#nextVersion = version;
  }

  #dropOldest(): void {
    const slot = this.#firstVersion % CHANGES_MAX;
    this.#bytes -= this.#changes[slot]!.bytes;
    this.#changes[slot] = null;
    this.#firstVersion += 1;
  }
}

/** Copies the reply to `start` in `target`, with a code for each phrase. Returns the stored size. */
function compress(reply: Uint8Array, target: Uint8Array, start: number): number {
  let end = start;
  for (let at = 0; at < reply.length; end += 1) {
    const phrase = phraseAt(reply, at);
    target[end] = phrase?.code ?? reply[at]!;
    at += phrase?.bytes.length ?? 1;
  }
  return end - start;
}

function phraseAt(reply: Uint8Array, start: number): Phrase | null {
  const candidates = PHRASES_BY_FIRST_BYTE[reply[start]!]!;
  for (let index = 0; index < candidates.length; index += 1) {
    const { bytes } = candidates[index]!;
    if (start + bytes.length > reply.length) continue;
    let at = 1;
    while (at < bytes.length && reply[start + at] === bytes[at]) at += 1;
    if (at === bytes.length) return candidates[index]!;
  }
  return null;
}

function decodeOutcome(stored: string): CallOutcome {
  if (stored === "") return "unfinished";
  if (stored === TOO_LARGE) return "too_large";
  const reply = stored.replace(ANY_CODE, (code) => PHRASES[code.charCodeAt(0) - FIRST_CODE]!);
  return encoder.encode(reply);
}
