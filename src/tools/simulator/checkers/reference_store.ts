/**
 * A reference model of the key-value store that retains every change, and so knows the value of
 * each key at every revision. The simulator compares watch events, reads at older revisions and
 * transaction results with this model.
 *
 * The model shares no logic with the real store. It is simple but slow: a range operation scans all
 * keys.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import { HISTORY_BYTES_DEFAULT, HISTORY_CHANGES_DEFAULT } from "../../../base/limits.ts";
import { comesBefore, toByteString } from "../../../base/text/byte_string.ts";
import type { ApplyContext } from "../../../core/state_machine/state_machine.ts";
import { type Bytes, FORMAT_MIN, type Index, type LogTimeMs } from "../../../base/types.ts";
import { decodeKvResult, encodeKvResult } from "../../../wire/key_value/kv_codec.ts";
import type {
  KvChange,
  KvCommand,
  KvCompacted,
  KvCompare,
  KvCondition,
  KvEntry,
  KvIncrement,
  KvKeys,
  KvLeaseGrantAs,
  KvLifetime,
  KvOperation,
  KvOperationResult,
  KvPut,
  KvResult,
  KvTransaction,
  KvTransactionResult,
} from "../../../wire/key_value/kv_messages.ts";
import { decodeKvCommand } from "../../../wire/key_value/kv_request_decoder.ts";
import { PropertyViolation } from "./raft_properties.ts";

const NO_BYTES: Bytes = new Uint8Array(0);
const INTEGER = /^(?:0|-?[1-9][0-9]{0,15})$/;

const ABSENT = { value: NO_BYTES, createRevision: 0, version: 0, leaseId: 0 };

interface Lease {
  readonly ttlMs: number;
  readonly deadlineMs: LogTimeMs;
  /** The id that an etcd client chose, or 0. */
  readonly etcdId: bigint;
}

export class ReferenceStore {
  /** All changes, in the order in which watches must deliver them. */
  readonly changes: KvChange[] = [];
  /** The log index of the last applied command or tick. */
  lastIndex: Index = 0;
  /** The first revision in the nodes' history. Null until a node has enabled its history. */
  firstHistoryRevision: Index | null = null;
  /** The newest data format that any node has applied. */
  format: number = FORMAT_MIN;
  /** A violation message, set if a node read its state while an entry was only partly applied. */
  tornReadMessage: string | null = null;
  readonly #changesByKey = new Map<string, KvChange[]>();
  readonly #leases = new Map<Index, Lease>();
  /** The expiry times of the keys that have their own TTL instead of a lease. */
  readonly #keyDeadlines = new Map<string, LogTimeMs>();
  readonly #results = new Map<Index, KvResult>();
  #nowMs: LogTimeMs = 0;
  #changesMax = HISTORY_CHANGES_DEFAULT;
  /** A command has allowed the nodes to discard the revisions before this one. */
  #discardableBefore: Index = 0;

  /** Returns the revision that the store reports after applying the entry at `index`. */
  lastRevisionAt(index: Index): Index {
    const last = this.changes.findLast(({ revision }) => revision <= index);
    return Math.max(last?.revision ?? 0, (this.firstHistoryRevision ?? 1) - 1);
  }

  /** Checks a "compacted" response. Throws if the node should have retained `revision`. */
  checkCompacted(revision: Index, { keptFrom }: Pick<KvCompacted, "keptFrom">): void {
    const compacted = this.changes.findLast((change) => change.revision < keptFrom);
    const kept = this.changes.filter((change) => change.revision >= (compacted?.revision ?? 0));
    const isBounded = kept.length > this.#changesMax || keptFrom === this.firstHistoryRevision;
    const wasDiscarded = keptFrom <= this.#discardableBefore;
    if (revision < keptFrom && (isBounded || wasDiscarded)) return;
    throw new PropertyViolation(
      "Older revisions",
      `revision ${revision} was reported as compacted (history starts at ${keptFrom}), but only ` +
        `${kept.length} changes followed and ${this.#changesMax} must be retained`,
    );
  }

  /** Returns the expected result of the transaction at this log index. */
  resultAt(index: Index): KvResult | undefined {
    return this.#results.get(index);
  }

  /**
   * Applies a command, or a tick if `bytes` is null. Every node calls this for every entry, so only
   * the first call for each index has an effect.
   */
  apply(bytes: Uint8Array | null, { index, logTimeMs }: ApplyContext): void {
    if (index <= this.lastIndex) return;
    this.lastIndex = index;
    this.#nowMs = Math.max(this.#nowMs, logTimeMs);
    this.#expireLeasesAndKeys();
    if (bytes !== null) this.#execute(decodeKvCommand(bytes.slice()));
  }

  changesOf(key: Uint8Array): readonly KvChange[] {
    return this.#changesByKey.get(toByteString(key)) ?? [];
  }

  entryAt(key: Uint8Array, revision: Index): KvEntry | null {
    return entryAtRevision(this.changesOf(key), revision);
  }

  /** Returns the entries of a key range at a revision, sorted by key. */
  rangeAt(keys: KvKeys, revision: Index): KvEntry[] {
    const entries: KvEntry[] = [];
    for (const changes of this.#changesByKey.values()) {
      const { key } = changes[0]!;
      const entry = rangeContains(keys, key) ? entryAtRevision(changes, revision) : null;
      if (entry !== null) entries.push(entry);
    }
    return entries.sort((a, b) => (comesBefore(a.key, b.key) ? -1 : 1));
  }

  #currentEntry(key: Uint8Array): KvEntry | null {
    return this.entryAt(key, Infinity);
  }

  /** Expires leases in id order, and then keys with a TTL in deadline order. */
  #expireLeasesAndKeys(): void {
    for (const [id, { deadlineMs }] of this.#leases) {
      if (deadlineMs <= this.#nowMs) this.#endLease(id, "expire");
    }
    const due = [...this.#keyDeadlines].filter(([, deadlineMs]) => deadlineMs <= this.#nowMs);
    due.sort(([key, atMs], [other, otherMs]) => atMs - otherMs || (key < other ? -1 : 1));
    for (const [key] of due) this.#remove(this.#changesByKey.get(key)!.at(-1)!.key, "expire");
  }

  #endLease(id: Index, op: "delete" | "expire"): void {
    this.#leases.delete(id);
    for (const { key, leaseId } of this.rangeAt(ALL, Infinity)) {
      if (leaseId === id) this.#remove(key, op);
    }
  }

  #execute(command: KvCommand): void {
    switch (command.type) {
      case "put":
        if (!this.#isPutRefused(command)) this.#put(command.key, command.value, command.lifetime);
        return;
      case "delete":
        if (meetsCondition(this.#currentEntry(command.key), command.condition)) {
          this.#remove(command.key);
        }
        return;
      case "increment":
        return this.#increment(command);
      case "leaseGrant":
        return this.#grantLease({ ...command, etcdId: 0n });
      case "leaseGrantAs":
        return this.#grantLease(command);
      case "leaseKeepAlive":
        return this.#renewLease(command.leaseId);
      case "leaseRevoke":
        return this.#endLease(command.leaseId, "delete");
      case "transaction": {
        const taken = this.#chooseBranches(command);
        if (this.#keepsValueOfMissingKey(command, taken)) return;
        const result = this.#transact(command, taken);
        const revision = this.lastRevisionAt(this.lastIndex);
        // Encode and decode the result, because the wire format gives every operation the revision
        // of the whole transaction.
        const decoded = decodeKvResult(encodeKvResult({ ...result, revision }));
        this.#results.set(this.lastIndex, decoded);
        return;
      }
      case "keepHistory":
        this.#changesMax = command.changesMax;
        // The model counts no bytes, so a lower size limit may remove any earlier revision.
        if (command.bytesMax < HISTORY_BYTES_DEFAULT) this.#discardableBefore = this.lastIndex + 1;
        return;
      case "compact":
        this.#discardableBefore = Math.max(this.#discardableBefore, command.revision);
        return;
      case "discardHistory":
        this.#discardableBefore = this.lastRevisionAt(this.lastIndex) + 1;
        return;
      case "setQuota":
        // A quota only rejects commands before they enter the log.
        return;
      default:
        throw new TypeError(`Unexpected command of type ${command.type}`);
    }
  }

  /** Grants a lease, unless its id or its etcd id already identifies another lease. */
  #grantLease({ ttlMs, etcdId, remainingSeconds }: Omit<KvLeaseGrantAs, "type">): void {
    const numbers = [BigInt(this.lastIndex), etcdId];
    const isTaken = [...this.#leases].some(([id, lease]) =>
      numbers.includes(BigInt(id)) || (lease.etcdId !== 0n && numbers.includes(lease.etcdId))
    );
    if (isTaken) return;
    const remainingMs = remainingSeconds ? Math.min(1000 * remainingSeconds, ttlMs) : ttlMs;
    this.#leases.set(this.lastIndex, { ttlMs, deadlineMs: this.#nowMs + remainingMs, etcdId });
  }

  #renewLease(id: Index): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.set(id, { ...lease, deadlineMs: this.#nowMs + lease.ttlMs });
  }

  #isPutRefused({ key, condition, lifetime }: KvPut): boolean {
    if (lifetime?.type === "lease" && !this.#leases.has(lifetime.leaseId)) return true;
    return !meetsCondition(this.#currentEntry(key), condition);
  }

  #increment({ key, amount }: KvIncrement): void {
    const before = this.#currentEntry(key);
    const text = before === null ? "0" : toByteString(before.value);
    const sum = Number(text) + amount;
    if (!INTEGER.test(text) || !Number.isSafeInteger(sum)) return;
    // An increment preserves the key's lease or expiry time.
    const deadlineMs = this.#keyDeadlines.get(toByteString(key));
    const leaseId = before?.leaseId ?? 0;
    const lifetime = leaseId > 0 ? { type: "lease", leaseId } as const : undefined;
    this.#put(key, encoder.encode(String(sum)), lifetime);
    if (deadlineMs !== undefined) this.#keyDeadlines.set(toByteString(key), deadlineMs);
  }

  #put(key: Uint8Array, value: Uint8Array, lifetime?: KvLifetime): void {
    const name = toByteString(key);
    const before = this.#currentEntry(key);
    this.#keyDeadlines.delete(name);
    if (lifetime?.type === "ttl") this.#keyDeadlines.set(name, this.#nowMs + lifetime.ttlMs);
    this.#recordChange({
      op: "put",
      key: new Uint8Array(key),
      value: new Uint8Array(value),
      revision: this.lastIndex,
      createRevision: before?.createRevision ?? this.lastIndex,
      version: (before?.version ?? 0) + 1,
      leaseId: lifetime?.type === "lease" ? lifetime.leaseId : 0,
      previous: before,
    });
  }

  #remove(key: Uint8Array, op: "delete" | "expire" = "delete"): void {
    const previous = this.#currentEntry(key);
    this.#keyDeadlines.delete(toByteString(key));
    if (previous === null) return;
    this.#recordChange({ op, ...ABSENT, key: previous.key, revision: this.lastIndex, previous });
  }

  /**
   * Records a change. A key has at most one change per revision, so if the same log entry has
   * already expired the key, this change replaces the expiry.
   */
  #recordChange(change: KvChange): void {
    const name = toByteString(change.key);
    const changes = this.#changesByKey.get(name) ?? [];
    this.#changesByKey.set(name, changes);
    const last = changes.at(-1);
    if (last?.revision !== change.revision) {
      changes.push(change);
      this.changes.push(change);
      return;
    }
    const merged = { ...change, previous: last.previous };
    changes[changes.length - 1] = merged;
    this.changes[this.changes.lastIndexOf(last)] = merged;
  }

  /**
   * Evaluates the conditions of a transaction and of its nested transactions, all against the state
   * before the outermost transaction. True selects the `then` branch.
   */
  #chooseBranches(transaction: KvTransaction): Map<KvTransaction, boolean> {
    const isTrue = transaction.compares.every((compare) => this.#evaluateCompare(compare));
    const chosen = new Map([[transaction, isTrue]]);
    for (const step of isTrue ? transaction.then : transaction.else) {
      if (step.type !== "transaction") continue;
      for (const [inner, branch] of this.#chooseBranches(step)) chosen.set(inner, branch);
    }
    return chosen;
  }

  /**
   * Returns true if a selected branch has a put with `keepValue` for a key that does not exist. The
   * whole transaction then has no effect.
   */
  #keepsValueOfMissingKey(transaction: KvTransaction, taken: Map<KvTransaction, boolean>): boolean {
    const steps = taken.get(transaction)! ? transaction.then : transaction.else;
    return steps.some((step) => {
      if (step.type === "transaction") return this.#keepsValueOfMissingKey(step, taken);
      return step.type === "put" && step.keepValue && this.#currentEntry(step.key) === null;
    });
  }

  #transact(transaction: KvTransaction, taken: Map<KvTransaction, boolean>): KvTransactionResult {
    const succeeded = taken.get(transaction)!;
    const results = (succeeded ? transaction.then : transaction.else).map((step) =>
      this.#executeOperation(step, taken)
    );
    return { type: "transaction", revision: this.lastIndex, succeeded, results };
  }

  #executeOperation(step: KvOperation, taken: Map<KvTransaction, boolean>): KvOperationResult {
    const revision = this.lastIndex;
    switch (step.type) {
      case "transaction":
        return this.#transact(step, taken);
      case "range": {
        const entries = this.rangeAt(step.keys, step.revision === 0 ? Infinity : step.revision);
        const revision = this.lastRevisionAt(this.lastIndex);
        return { type: "range", revision, entries, count: 0, more: false };
      }
      case "put": {
        const before = this.#currentEntry(step.key);
        this.#put(step.key, step.keepValue ? before!.value : step.value, step.lifetime);
        const previous = step.returnPrevious ? before : null;
        return { type: "put", revision, created: before === null, previous };
      }
      case "delete": {
        const previous = this.rangeAt(step.keys, Infinity);
        for (const { key } of previous) this.#remove(key);
        const shown = step.returnPrevious ? previous : [];
        return { type: "delete", revision, count: previous.length, previous: shown };
      }
      default:
        throw new TypeError("Unexpected transaction step");
    }
  }

  #evaluateCompare({ keys, target, relation, operand }: KvCompare): boolean {
    const found = this.rangeAt(keys, Infinity);
    if (found.length === 0 && target === "value") return false;
    return (found.length === 0 ? [ABSENT_ENTRY] : found).every((entry) => {
      const one = target === "value"
        ? toByteString(entry.value)
        : entry[target === "lease" ? "leaseId" : target];
      const other = target === "value" ? toByteString(operand) : operand;
      return { "=": one === other, "!=": one !== other, "<": one < other, ">": one > other }[
        relation
      ];
    });
  }
}

const encoder = new TextEncoder();
const ALL: KvKeys = { key: NO_BYTES, end: new Uint8Array(1) };
const ABSENT_ENTRY: KvEntry = { key: NO_BYTES, revision: 0, ...ABSENT };

export function rangeContains({ key: first, end }: KvKeys, key: Uint8Array): boolean {
  if (end.length === 0) return isSameBytes(key, first);
  const isOpen = end.length === 1 && end[0] === 0;
  return !comesBefore(key, first) && (isOpen || comesBefore(key, end));
}

function entryAtRevision(changes: readonly KvChange[], revision: Index): KvEntry | null {
  const change = changes.findLast((one) => one.revision <= revision);
  return change?.op === "put" ? entryFromChange(change) : null;
}

function entryFromChange(
  { key, value, revision, createRevision, version, leaseId }: KvChange,
): KvEntry {
  return { key, value, revision, createRevision, version, leaseId };
}

function meetsCondition(entry: KvEntry | null, condition: KvCondition): boolean {
  switch (condition.type) {
    case "none":
      return true;
    case "absent":
      return entry === null;
    case "present":
      return entry !== null;
    case "revision":
      return (entry?.revision ?? 0) === condition.revision;
    case "value":
      return entry !== null && toByteString(entry.value) === toByteString(condition.value);
  }
}
