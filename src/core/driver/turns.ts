/**
 * The schedule of a driver's turns: it says when the next one is due.
 *
 * What a peer or the disk says is waited for by somebody, and is taken in as soon as the code that
 * runs now ends. Clients' requests gather until all that has arrived on other connections is read:
 * so they share one batch, one sync and one message to each follower. A turn that is hurried
 * meanwhile leaves them gathering.
 *
 * # Batches
 *
 * A batch of commands shares a sync and the messages with the followers, one of queries the
 * confirmation of the leader.
 *
 * Clients that are answered together ask again together, but not at once: the first few of them
 * would have a batch for themselves, for whose end all the others then wait, and so on for ever.
 * (With 64 commands under way batches of 8 and 56 took turns.) So a batch waits until most of those
 * that were under way lately are there again, for a millisecond at most. Where they do not come,
 * because these clients do not go on like that, batches are begun at once for a while, for longer
 * each time.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Inbox } from "./inbox.ts";

/** A batch of so many requests costs hardly more for each than a larger one. */
const BATCH_WORTH = 256;

/** The share of the requests under way for which a batch waits. */
const SHARE = 0.9;

/** For fewer requests under way nothing waits: their clients may have nothing in common. */
const PENDING_MIN = 4;

const WAIT_MS = 1;

/** The most batches that are begun at once after one has waited in vain. */
const SKIPS_MAX = 1024;

/** How many requests there are. */
interface RequestCounts {
  /** Those that wait for a batch. */
  readonly waitingCount: number;
  /** All that are under way, those that wait among them. */
  readonly pendingCount: number;
}

/** Holds batches back. */
export class Gathering {
  readonly #clock: Clock;
  readonly #driver: Pick<Inbox, "wake">;
  /** The most requests under way since the last batch, and between the two before. */
  #most = 0;
  #mostBefore = 0;
  #timer: TimerHandle | null = null;
  /** The batch at hand has waited for as long as it may. */
  #isLate = false;
  #skips = 0;
  #skipsNext = 1;

  /** `driver` is woken when a batch has waited for long enough. */
  constructor(clock: Clock, driver: Pick<Inbox, "wake">) {
    this.#clock = clock;
    this.#driver = driver;
  }

  /** Whether a batch of those that wait is to wait for more; if not, it is begun now. */
  mayGrow({ waitingCount, pendingCount }: RequestCounts): boolean {
    this.#most = Math.max(this.#most, pendingCount);
    const most = Math.max(this.#most, this.#mostBefore);
    const isLarge = most < PENDING_MIN || waitingCount >= Math.min(BATCH_WORTH, SHARE * most);
    if (isLarge || this.#isLate || this.#skips > 0) {
      this.#begin(isLarge);
      return false;
    }
    this.#timer ??= this.#clock.setTimer(() => {
      this.#timer = null;
      this.#isLate = true;
      this.#driver.wake();
    }, WAIT_MS);
    return true;
  }

  #begin(isLarge: boolean): void {
    if (this.#isLate) {
      this.#skips = this.#skipsNext;
      this.#skipsNext = Math.min(SKIPS_MAX, 2 * this.#skipsNext);
    } else if (this.#skips > 0) this.#skips -= 1;
    else if (isLarge && this.#timer !== null) this.#skipsNext = 1;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#isLate = false;
    this.#mostBefore = this.#most;
    this.#most = 0;
  }
}

/** Calls a driver's turn. */
export class TurnSchedule {
  readonly #clock: Clock;
  readonly #turn: () => void;
  /** Whether a batch of commands waits for more of them. */
  readonly commands: Gathering;
  /** Whether a confirmation waits for more queries. */
  readonly queries: Gathering;
  #isGathering = false;
  #isHurried = false;

  /** Schedules calls of `turn`; none so far. */
  constructor(clock: Clock, turn: () => void) {
    this.#clock = clock;
    this.#turn = turn;
    this.commands = new Gathering(clock, this);
    this.queries = new Gathering(clock, this);
  }

  /** Whether more clients' requests may be about to come in. */
  get isGathering(): boolean {
    return this.#isGathering;
  }

  /** A turn behind the events that are ready now. */
  wake(): void {
    if (this.#isGathering) return;
    this.#isGathering = true;
    this.#clock.defer(() => {
      this.#isGathering = false;
      this.#turn();
    });
  }

  /** A turn behind the code that runs now: one, however often it is asked for there. */
  hurry(): void {
    if (this.#isHurried) return;
    this.#isHurried = true;
    Promise.resolve().then(() => {
      this.#isHurried = false;
      this.#turn();
    });
  }
}
