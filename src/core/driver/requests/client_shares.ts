/**
 * Each client's share of the common resources: the watches of this node, and the sessions and
 * leases that this node has granted as a leader. One client is refused before it has all of them,
 * so that others find some.
 *
 * Who has a session or a lease is nothing that the log knows: only the leader that took the command
 * does, and only while it runs. So behind a change of leader a client may have as many again. How
 * many there are in all is bounded by the replicated state.
 *
 * @module
 */
import { commandWords } from "../../../base/advice.ts";
import { allowMoreFix } from "../driver_advice.ts";
import { type RaftError, RefusedError } from "../../../base/errors.ts";
import { CLIENT_SHARE, LEASES_MAX, SESSIONS_MAX, WATCHES_MAX } from "../../../base/limits.ts";
import type { LimitName, LimitReports } from "../../observability/limit_reports.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Grant } from "../../state_machine/exactly_once/command_gate.ts";
import type { Index } from "../../../base/types.ts";
import type { ProposalOutcome } from "../../wire/messages/client_messages.ts";
import type { ClientBounds } from "../driver_options.ts";
import type { ProposalSink } from "./requests.ts";

/** Whether something that was granted is still there. */
type IsThere = (id: Index) => boolean;

/** Those that are gone are forgotten when there are so many, then when those left have doubled. */
const LOOKED_THROUGH_MIN = 64;
/** In a millisecond so many are looked through at most for somebody who is refused. */
const LOOKED_THROUGH_PER_MS = 1000;

/** What one client was granted of one kind. */
class Holding {
  readonly #ids = new Set<Index>();
  #lookAt = LOOKED_THROUGH_MIN;
  #lookedAtMs = -Infinity;
  /** Commands that are under way. */
  askedCount = 0;

  get count(): number {
    return this.#ids.size + this.askedCount;
  }

  add(id: Index, isThere: IsThere): void {
    this.#ids.add(id);
    if (this.#ids.size >= this.#lookAt) this.#forgetGone(isThere);
  }

  /** Makes room among `max`, where some of them are gone. */
  hasRoom(max: number, { nowMs, isThere }: { nowMs: number; isThere: IsThere }): boolean {
    if (this.count < max) return true;
    const restMs = nowMs - this.#lookedAtMs + 1;
    if (restMs * LOOKED_THROUGH_PER_MS < this.#ids.size) return false;
    this.#lookedAtMs = nowMs;
    this.#forgetGone(isThere);
    return this.count < max;
  }

  #forgetGone(isThere: IsThere): void {
    for (const id of this.#ids) if (!isThere(id)) this.#ids.delete(id);
    this.#lookAt = Math.max(LOOKED_THROUGH_MIN, 2 * this.#ids.size);
  }
}

/** All that one client has. */
class ClientShare {
  watchCount = 0;
  readonly session: Holding = new Holding();
  readonly lease: Holding = new Holding();

  get isEmpty(): boolean {
    return this.watchCount + this.session.count + this.lease.count === 0;
  }
}

/** Those who have nothing are forgotten when so many are known, and then twice as many as are. */
const CLIENTS_KNOWN_MIN = 1024;

/** What the shares stand on. */
export interface ClientSharesOptions extends ClientBounds {
  readonly clock: Clock;
  readonly limitReports: LimitReports;
  /** Whether a session or a lease is there by now. */
  readonly isThere: (grant: Grant, id: Index) => boolean;
}

export class ClientShares {
  readonly #options: ClientSharesOptions;
  readonly #clients = new Map<string, ClientShare>();
  #clientsMax = CLIENTS_KNOWN_MIN;

  /** Nobody has anything. */
  constructor(options: ClientSharesOptions) {
    this.#options = options;
  }

  /** A client wants another watch: counts it, or says why there is none for it. */
  beginWatch(client: string): RaftError | null {
    const max = this.#options.watchesPerClient ?? WATCHES_MAX * CLIENT_SHARE;
    const share = this.#shareOf(client);
    if (share.watchCount >= max) return this.#refusal(client, WATCH_WORDS, max);
    share.watchCount += 1;
    return null;
  }

  /** A watch of a client has ended. */
  endWatch(client: string): void {
    this.#shareOf(client).watchCount -= 1;
  }

  /**
   * A client wants to be granted something.
   *
   * @returns Who is to be told the answer of the command in place of `sink`; or why it is refused.
   */
  ask(grant: Grant, client: string, sink: ProposalSink): ProposalSink | RaftError {
    const { clock, isThere, sessionsPerClient, leasesPerClient } = this.#options;
    const max = grant === "session"
      ? sessionsPerClient ?? SESSIONS_MAX * CLIENT_SHARE
      : leasesPerClient ?? LEASES_MAX * CLIENT_SHARE;
    const holding = this.#shareOf(client)[grant];
    const isGranted = (id: Index): boolean => isThere(grant, id);
    if (!holding.hasRoom(max, { nowMs: clock.nowMs(), isThere: isGranted })) {
      return this.#refusal(client, GRANT_WORDS[grant], max);
    }
    holding.askedCount += 1;
    return {
      client: sink.client ?? sink,
      proposalApplied: (requestId: number, outcome: ProposalOutcome) => {
        holding.askedCount -= 1;
        holding.add(outcome.index, isGranted);
        sink.proposalApplied(requestId, outcome);
      },
      proposalFailed: (requestId: number, error: RaftError) => {
        holding.askedCount -= 1;
        sink.proposalFailed(requestId, error);
      },
    };
  }

  #shareOf(client: string): ClientShare {
    let share = this.#clients.get(client);
    if (share !== undefined) return share;
    if (this.#clients.size >= this.#clientsMax) {
      for (const [name, { isEmpty }] of this.#clients) if (isEmpty) this.#clients.delete(name);
      this.#clientsMax = Math.max(CLIENTS_KNOWN_MIN, 2 * this.#clients.size);
    }
    share = new ClientShare();
    this.#clients.set(client, share);
    return share;
  }

  #refusal(client: string, { limit, option, what, fix }: BoundWords, max: number): RaftError {
    const reason = `${client} has reached the per-client limit for ${what}: ${max}`;
    const fixes = [fix, allowMoreFix(option)];
    const report = { client, reason, fix: fixes.map(commandWords).join(", ") };
    this.#options.limitReports.refused(limit, report);
    return new RefusedError(`Cannot accept the request: ${reason}`, [], {
      fix: fixes,
      lacks: "share",
    });
  }
}

/** What a client is told that has too many. */
interface BoundWords {
  readonly limit: LimitName;
  readonly option: keyof ClientBounds;
  readonly what: string;
  readonly fix: string;
}

const WATCH_WORDS: BoundWords = {
  limit: "watches_per_client",
  option: "watchesPerClient",
  what: "watches on this node",
  fix: "close some watches, or watch one prefix instead of many keys",
};

const GRANT_WORDS: Readonly<Record<Grant, BoundWords>> = {
  session: {
    limit: "sessions_per_client",
    option: "sessionsPerClient",
    what: "sessions",
    fix: "close some sessions, or wait until they expire",
  },
  lease: {
    limit: "leases_per_client",
    option: "leasesPerClient",
    what: "leases",
    fix: "attach many keys to one lease, or revoke leases whose keys are no longer needed",
  },
};
