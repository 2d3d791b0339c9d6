/**
 * Tracks the position of a watch, and formats its changes as Server-Sent Events.
 *
 * The id of an event is the position after that event. `12` means that all changes up to revision
 * 12 were sent. `12.3` means that the first three changes of revision 12 were sent, and that more
 * may follow. Every node has the same history, so a watch can resume from an id on any node.
 *
 * @module
 */
import type { Index } from "../../../base/types.ts";
import type { KvChange, KvChanges } from "../../../wire/key_value/kv_messages.ts";
import type { BodyPart } from "../http/calls.ts";
import { entryJson } from "./json_forms.ts";
import { jsonParts } from "./lazy_json.ts";
import { invalidRequest } from "./problems.ts";

export class WatchPosition {
  /** The revision from which the node must send changes. 0 means only future changes. */
  readonly fromRevision: Index;
  /** The revision in the client's last event id, or 0. */
  readonly resumedAfter: Index;
  /** True if that id is in the middle of its revision. */
  readonly resumesMidRevision: boolean;
  /** The first revision that was not sent completely, and the count of its changes so far. */
  #revision: Index;
  #changesInRevision = 0;
  /** The client already has this many changes of the revision `fromRevision`. */
  readonly #skipCount: number;

  /** `lastEventId` is empty or matches its schema. It takes precedence over `from`. */
  constructor(lastEventId: string, from: Index) {
    const [revision = 0, count = 0] = lastEventId.split(".").map(Number);
    const resumed = count === 0 ? revision + 1 : revision;
    if (!Number.isSafeInteger(resumed) || resumed === 0) {
      throw invalidRequest(`Invalid header "Last-Event-ID": no event has the id ${lastEventId}`);
    }
    this.fromRevision = this.#revision = lastEventId === "" ? from : resumed;
    this.resumedAfter = revision;
    this.resumesMidRevision = count > 0;
    this.#skipCount = count;
  }

  /** Returns the events for one notification. There is at least one. */
  formatEvents({ changes, revision: complete }: KvChanges): BodyPart[] {
    const parts: BodyPart[] = [];
    for (const [at, change] of changes.entries()) {
      const { revision } = change;
      this.#changesInRevision = revision === this.#revision ? this.#changesInRevision + 1 : 1;
      this.#revision = revision;
      if (revision === this.fromRevision && this.#changesInRevision <= this.#skipCount) continue;
      const isLast = revision <= complete && changes[at + 1]?.revision !== revision;
      const id = isLast ? `${revision}` : `${revision}.${this.#changesInRevision}`;
      parts.push(...eventParts(change.op, { id, data: changeJson(change) }));
    }
    if (parts.length > 0) return parts;
    const count = Math.max(
      this.#changesInRevision,
      this.#revision === this.fromRevision ? this.#skipCount : 0,
    );
    // The id must not move the client's position back to the start of a revision.
    const id = this.#revision > complete && count > 0
      ? `${this.#revision}.${count}`
      : `${complete}`;
    return [eventText("progress", { id, data: `{"revision":${complete}}` })];
  }
}

/** Formats one server-sent event. */
export function eventText(
  type: string,
  { id, data }: { readonly id?: string; readonly data: string },
): string {
  return `event: ${type}\n${id === undefined ? "" : `id: ${id}\n`}data: ${data}\n\n`;
}

/** Like `eventText`, but does not copy large data. */
export function eventParts(
  type: string,
  { id, data }: { readonly id: string; readonly data: readonly BodyPart[] },
): BodyPart[] {
  const [first] = data;
  if (data.length === 1 && typeof first === "string") return [eventText(type, { id, data: first })];
  return [`event: ${type}\nid: ${id}\ndata: `, ...data, "\n\n"];
}

function changeJson(change: KvChange): BodyPart[] {
  const { op, key, previous } = change;
  return jsonParts({
    op,
    ...entryJson(change, op === "put"),
    ...(previous !== null && { previous: entryJson({ ...previous, key }) }),
  });
}
