/**
 * The file `sql_alarm`. If SQLite runs without the page check, a leader can replicate a change that
 * it derived from a damaged page. A rebuild of the node's files does not undo that change, so the
 * alarm is stored outside those files until an operator clears it.
 *
 * The damage can come from a full disk, which has no space for the new record either. An empty
 * marker file then keeps the alarm across a restart, because it needs no data block.
 */
import { readBytes } from "../../../base/runtime/read_bytes.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { DataDirectory } from "./data_directory.ts";
import { createMarkerFile, removeMarkerFile } from "./directory_steps.ts";
import { replaceFile } from "./replace_file.ts";

const UNSAVED_ALARM_MARK = "sql_alarm_unsaved";
const UNKNOWN_TIME = "an unknown time";
/** While the node serves SQL, the file gets the time of the last good check this often. */
const SAVE_INTERVAL_MS = 3_600_000;
/** A leader syncs its WAL every 20 seconds. The rest is a margin for a slow sync. */
const UNSYNCED_CHANGE_AGE_MS_MAX = 300_000;

const dateOf = (clock: Clock): string => new Date(clock.wallMs()).toISOString();

export class DamageAlarm {
  readonly directory: DataDirectory;
  readonly clock: Clock;
  /** On the monotonic clock. It is infinite while the node serves SQL without the page check. */
  servedUntilMs = -Infinity;
  readonly record = {
    /** Empty if the node has served no unchecked SQL since its last good check began. */
    servedSince: "",
    /** When the node last began to serve SQL, or empty if it did so as a follower. */
    ledSince: "",
    from: "",
    to: "",
    clearedIndex: 0,
    clearedInCluster: "",
  };
  lastWrite: Promise<void> = Promise.resolve();
  #hasMarker = false;
  #hasWriteFailed = false;
  /** On the monotonic clock. */
  #savedAtMs = -Infinity;

  constructor(directory: DataDirectory, clock: Clock) {
    this.directory = directory;
    this.clock = clock;
  }

  get notes(): readonly Note[] {
    const { from, to } = this.record;
    const message = "it may have served SQL from a damaged file: writes between " +
      `${from} and ${to} may have corrupted the database on all nodes`;
    return from === "" ? [] : [{ code: "sql_damaged", message }];
  }

  /** Without a readable record, as after release 0.4, existing files count as served. */
  async load(hasFiles: boolean): Promise<void> {
    const { files, path } = this.directory;
    await readBytes(files, `${path}/sql_alarm`)
      .then((bytes) => Object.assign(this.record, JSON.parse(new TextDecoder().decode(bytes))))
      .catch(() => this.#save({ servedSince: hasFiles ? UNKNOWN_TIME : "" }));
    this.#hasMarker = await files.size(`${path}/${UNSAVED_ALARM_MARK}`) !== null;
    if (!this.#hasMarker) return;
    this.record.servedSince ||= UNKNOWN_TIME;
    this.onDamage();
  }

  /** With `checksPages`, SQLite cannot use a damaged page, so later damage raises no alarm. */
  beginServing(role: "leader" | "follower", checksPages: boolean): Promise<void> {
    const now = dateOf(this.clock);
    const ledSince = role === "leader" ? now : "";
    if (checksPages) return this.#save({ ledSince });
    this.servedUntilMs = Infinity;
    return this.#save({ servedSince: this.record.servedSince || now, ledSince });
  }

  /**
   * After a crash: a wall-clock time before every change whose WAL the node may not have synced.
   * Null if the node was a follower, which proposes no changes.
   */
  get unsyncedChangesSinceMs(): number | null {
    const { ledSince, servedSince } = this.record;
    if (ledSince === "") return null;
    // The node was still running at `servedSince`, which can be much later than `ledSince`.
    const runningMs = Date.parse(servedSince) || 0;
    return Math.max(Date.parse(ledSince), runningMs - UNSYNCED_CHANGE_AGE_MS_MAX);
  }

  /** Returns the function to call if the check finds all pages intact. */
  beginCheck(): () => void {
    const [start, startMs] = [dateOf(this.clock), this.clock.nowMs()];
    return () => {
      const servedSince = this.servedUntilMs > startMs ? start : "";
      // Checks are frequent, and an idle node should not write. After a crash, the older time in the
      // file only makes the reported period longer.
      const isSameState = (servedSince === "") === (this.record.servedSince === "");
      const isRecent = servedSince === "" || startMs - this.#savedAtMs < SAVE_INTERVAL_MS;
      if (isSameState && isRecent && !this.#hasWriteFailed) this.record.servedSince = servedSince;
      else void this.#save({ servedSince });
    };
  }

  onDamage(): void {
    const [from, to] = [this.record.from || this.record.servedSince, dateOf(this.clock)];
    if (this.record.servedSince !== "") void this.#save({ servedSince: "", from, to }, true);
  }

  /** Raises the alarm for the changes since a wall-clock time. No check of the files can clear them. */
  onSuspectChanges(sinceMs: number): void {
    const since = new Date(sinceMs).toISOString();
    const { from } = this.record;
    const keepsStart = from === UNKNOWN_TIME || (from !== "" && from < since);
    void this.#save({ from: keepsStart ? from : since, to: dateOf(this.clock) }, true);
  }

  /** `id` is the low 32 bits of a node id. A replay of entry `index` does not clear a later alarm. */
  clear(id: number, index: number): void {
    const { nodeId, clusterId } = this.directory.identity;
    // The file survives a restore, whose log can be shorter.
    const isReplay = this.record.clearedInCluster === clusterId &&
      index <= this.record.clearedIndex;
    if (id !== nodeId >>> 0 || isReplay) return;
    void this.#save({ from: "", to: "", clearedIndex: index, clearedInCluster: clusterId });
  }

  /** Never rejects, so that a node with a full disk still serves. The next call writes again. */
  #save(changes: Partial<DamageAlarm["record"]>, raisesAlarm = false): Promise<void> {
    const bytes = new TextEncoder().encode(JSON.stringify(Object.assign(this.record, changes)));
    this.#savedAtMs = this.clock.nowMs();
    const write = (): Promise<void> => this.#write(bytes, raisesAlarm);
    return this.lastWrite = this.lastWrite.then(write).catch(() => {});
  }

  async #write(bytes: Uint8Array, raisesAlarm: boolean): Promise<void> {
    const { files, path } = this.directory;
    try {
      await replaceFile(files, path, { name: "sql_alarm", bytes });
      this.#hasWriteFailed = false;
    } catch {
      this.#hasWriteFailed = true;
      if (!raisesAlarm) return;
      this.#hasMarker = true;
      return await createMarkerFile(files, path, UNSAVED_ALARM_MARK);
    }
    if (!this.#hasMarker) return;
    await removeMarkerFile(files, path, UNSAVED_ALARM_MARK);
    this.#hasMarker = false;
  }
}
