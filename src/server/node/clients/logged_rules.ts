/**
 * Tracks the changes of the access rules that are in a server's log but are not applied yet.
 *
 * A server applies an entry only after a leader has reported it as committed. After a restart or
 * the loss of the quorum, the applied state can therefore lack rules that the cluster has
 * acknowledged. Like a membership change, a change of the rules takes effect when it is appended.
 *
 * @module
 */
import { getUint32 } from "../../../base/bytes.ts";
import { APPEND_BYTES_MAX } from "../../../base/limits.ts";
import { EntryKind, type Index } from "../../../base/types.ts";
import { COMMAND_ID_BYTES, isSessionControl } from "../../../wire/messages/command_id.ts";
import type { MachineAccess } from "../../../core/state_machine/machine_access.ts";
import type { Log, RecordBatch } from "../../../core/storage/log/log.ts";
import { RECORD_HEADER_BYTES, recordEnd, recordKind } from "../../../core/storage/log/record.ts";
import type { KvAccessResult } from "../../../wire/key_value/kv_messages.ts";

interface Change {
  readonly index: Index;
  /** The change fails unless the rules before it have this revision. */
  readonly expectedRevision: Index;
  /** Null if a custom state machine does not expose the new rules. */
  readonly access: KvAccessResult | null;
}

export class LoggedRules {
  readonly #machine: MachineAccess;
  #changes: Change[] = [];

  constructor(machine: MachineAccess) {
    this.#machine = machine;
  }

  get isEmpty(): boolean {
    return this.#changes.length === 0;
  }

  /** The rules after the last log entry, or null if only applying the log can determine them. */
  get latestRules(): KvAccessResult | null {
    const applied = this.#machine.rules;
    if (this.#changes.length === 0) return applied;
    let newest = applied;
    for (const { expectedRevision, access } of this.#changes) {
      if (access === null) return null;
      if (expectedRevision === newest.revision) newest = access;
      // An unapplied import may have raised the revision of the previous change.
      else if (newest !== applied && expectedRevision > newest.revision) return null;
    }
    return newest;
  }

  /** Reads the entries that follow the restored snapshot. */
  async load(log: Log, appliedIndex: Index): Promise<void> {
    const { lastIndex } = log;
    for (let firstIndex = Math.max(appliedIndex + 1, log.firstIndex); firstIndex <= lastIndex;) {
      const batch = await log.read({ firstIndex, lastIndex, bytesMax: APPEND_BYTES_MAX });
      this.append(batch);
      firstIndex = batch.lastIndex + 1;
    }
  }

  /** Returns true if the batch changes the rules. */
  append({ firstIndex, lastIndex, bytes }: RecordBatch): boolean {
    const machine = this.#machine;
    const before = this.#changes.length;
    let at = 0;
    for (let index = firstIndex; index <= lastIndex; index++, at = recordEnd(bytes, at)) {
      const start = at + RECORD_HEADER_BYTES + COMMAND_ID_BYTES;
      if (recordKind(bytes, at) !== EntryKind.command || machine.isPlain(bytes, start)) continue;
      if (isSessionControl(bytes.subarray(start - COMMAND_ID_BYTES, start))) continue;
      const payload = bytes.subarray(start, at + getUint32(bytes, at));
      if (!machine.isAboutRules(payload)) continue;
      const command = machine.administrativeCommand(payload);
      const change = command?.type === "setAccess" ? command : null;
      const revision = machine.revisionAt(index);
      const access = change && { type: "access", revision, rules: change.rules } as const;
      this.#changes.push({ index, expectedRevision: change?.revision ?? 0, access });
    }
    return this.#changes.length > before;
  }

  /** Forgets the changes outside this range of indexes. Returns true if there were any. */
  retainRange(firstIndex: Index, lastIndex: Index): boolean {
    const before = this.#changes.length;
    this.#changes = this.#changes.filter(({ index }) => index >= firstIndex && index <= lastIndex);
    return this.#changes.length < before;
  }
}
