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
const ANY_PHRASE = new RegExp(PHRASES.join("|").replace(/[[\]{}]/g, "\\$&"), "g");

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * The reply of a call, or the reason why there is none:
 *
 * - `not_run`: no change contains the call.
 * - `too_large`: the call has committed, but its reply was not stored.
 * - `unfinished`: a change may contain a part of the call.
 * - `forgotten`: the ring lacks a change that may contain the call.
 */
export type CallOutcome = Uint8Array | "not_run" | "too_large" | "unfinished" | "forgotten";

/** The receipts for the leader's next change. */
export class PendingReceipts {
  #text = "";
  #replyBytes = 0;
  #reserveBytes = RESERVE_BYTES_MAX;

  /**
   * The reply is null if the call is still running, but the change may contain some of its writes.
   * That adds an empty receipt (`unfinished`), which a later receipt of the same call overrides.
   */
  add(id: string, reply: Uint8Array | null): void {
    this.#text += receiptStart(id) + (reply === null ? "" : this.#compress(reply));
  }

  take(): Uint8Array {
    const receipts = encoder.encode(this.#text);
    this.#text = "";
    this.#replyBytes = 0;
    return receipts;
  }

  #compress(reply: Uint8Array): string {
    // The allowance comes first, so that the budget never refuses a reply below that size.
    this.#reserveBytes = Math.min(this.#reserveBytes + ALLOWANCE_BYTES, RESERVE_BYTES_MAX);
    if (reply.length > this.#reserveBytes) return TOO_LARGE;
    if (this.#replyBytes + reply.length > REPLY_BYTES_MAX) return TOO_LARGE;
    const text = decoder.decode(reply);
    const compressed = text.replace(ANY_PHRASE, codeOf);
    // The phrases are ASCII, so each saved character is one byte.
    const storedBytes = reply.length - (text.length - compressed.length);
    this.#replyBytes += storedBytes;
    this.#reserveBytes -= storedBytes;
    return compressed;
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
    const start = receiptStart(id);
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

/** A reply has no line break, so its content cannot be mistaken for a receipt. */
function receiptStart(id: string): string {
  return `\n${id}`;
}

function codeOf(phrase: string): string {
  return String.fromCharCode(FIRST_CODE + PHRASES.indexOf(phrase));
}

function decodeOutcome(stored: string): CallOutcome {
  if (stored === "") return "unfinished";
  if (stored === TOO_LARGE) return "too_large";
  const reply = stored.replace(ANY_CODE, (code) => PHRASES[code.charCodeAt(0) - FIRST_CODE]!);
  return encoder.encode(reply);
}
