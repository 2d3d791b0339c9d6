/** A slow reference model of deduplication.ts that uses plain arrays. */
import { formatRequestId, requestIssueTimeMs } from "../../../../src/wire/messages/command_id.ts";
import {
  type CachedResult,
  CARRIES_PER_COMMAND,
  CARRIES_SAVED_MAX,
  type DeduplicationLimits,
  type DeduplicationVerdict,
  STALE_EVICTIONS_MAX,
} from "../../../../src/core/state_machine/exactly_once/deduplication.ts";

interface NaiveResponse extends CachedResult {
  readonly id: string;
  readonly isChosen: boolean;
  readonly sinceMs: number;
}

export class NaiveDeduplication {
  readonly #limits: DeduplicationLimits;
  #answers: NaiveResponse[] = [];
  #nowMs = 0;
  #floorMs = 0;
  #carries = 0;

  constructor(limits: DeduplicationLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#answers.length;
  }

  classifyCommand(id: Uint8Array, logTimeMs: number): DeduplicationVerdict | CachedResult {
    this.#nowMs = Math.max(this.#nowMs, logTimeMs);
    for (let i = 0; i < STALE_EVICTIONS_MAX; i += 1) {
      if (this.#answers[0] && this.#isPast(this.#answers[0])) this.#answers.shift();
    }
    const issueTimeMs = requestIssueTimeMs(id);
    const name = formatRequestId(id);
    const found = this.#answers.findLast((answer) => answer.id === name);
    if (found && !(found.isChosen && this.#isPast(found))) return found;
    if (issueTimeMs === 0) return "new";
    if (issueTimeMs > this.#nowMs + this.#limits.windowMs) return "invalid";
    const isTooOld = issueTimeMs < this.#nowMs - this.#limits.windowMs;
    return isTooOld || issueTimeMs <= this.#floorMs ? "expired" : "new";
  }

  cacheResult(id: Uint8Array, entry: { index: number; term: number }, result: Uint8Array): void {
    const issueTimeMs = requestIssueTimeMs(id);
    this.#answers.push({
      id: formatRequestId(id),
      isChosen: issueTimeMs === 0,
      sinceMs: issueTimeMs === 0 ? this.#nowMs : issueTimeMs,
      index: entry.index,
      term: entry.term,
      result: result.length > this.#limits.resultBytesMax ? null : result.slice(),
    });
    if (this.#carries < CARRIES_SAVED_MAX) this.#carries += CARRIES_PER_COMMAND;
    while (this.#isBeyondBounds()) this.#dropForBounds();
  }

  #isBeyondBounds(): boolean {
    const bytes = this.#answers.reduce((sum, { result }) => sum + (result?.length ?? 0), 0);
    return this.#answers.length > this.#limits.idsMax ||
      (bytes > this.#limits.totalResultBytesMax && this.#answers.length > 1);
  }

  #dropForBounds(): void {
    const oldest = this.#answers.shift()!;
    const isCarried = oldest.isChosen ? !this.#isPast(oldest) : oldest.sinceMs > this.#nowMs;
    if (isCarried && this.#carries > 0) {
      this.#carries -= 1;
      this.#answers.push(oldest);
    } else if (!oldest.isChosen) {
      this.#floorMs = Math.max(this.#floorMs, oldest.sinceMs);
    }
  }

  #isPast(answer: NaiveResponse): boolean {
    return answer.sinceMs < this.#nowMs - this.#limits.windowMs;
  }
}
