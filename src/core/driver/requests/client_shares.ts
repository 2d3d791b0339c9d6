/**
 * Per-client limits on shared resources: the watches on this node, and the sessions and leases that
 * this node has granted as the leader. The limits stop one client from using up a resource that
 * other clients need.
 *
 * The log does not record which client a session or lease counts against. Only the leader that
 * accepted the command knows that, and only in memory. After a leader change, a client can
 * therefore use its full limit again. The replicated state enforces the overall limits.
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

type IsThere = (id: Index) => boolean;

/** Ended sessions or leases are first pruned at this many ids, and again at each doubling. */
const LOOKED_THROUGH_MIN = 64;
/** The maximum number of ids scanned per millisecond for a client that is at its limit. */
const LOOKED_THROUGH_PER_MS = 1000;

/** Tracks either the sessions or the leases of one client. */
class Holding {
  readonly #ids = new Set<Index>();
  #lookAt = LOOKED_THROUGH_MIN;
  #lookedAtMs = -Infinity;
  /** The number of pending commands that would each create another session or lease. */
  askedCount = 0;

  get count(): number {
    return this.#ids.size + this.askedCount;
  }

  add(id: Index, isThere: IsThere): void {
    this.#ids.add(id);
    if (this.#ids.size >= this.#lookAt) this.#forgetGone(isThere);
  }

  /** At the limit, first prunes ids that no longer exist, subject to a rate limit. */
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

class ClientShare {
  watchCount = 0;
  readonly session: Holding = new Holding();
  readonly lease: Holding = new Holding();

  get isEmpty(): boolean {
    return this.watchCount + this.session.count + this.lease.count === 0;
  }
}

/** Clients without resources are first pruned at this many clients, and again at each doubling. */
const CLIENTS_KNOWN_MIN = 1024;

export interface ClientSharesOptions extends ClientBounds {
  readonly clock: Clock;
  readonly limitReports: LimitReports;
  readonly isThere: (grant: Grant, id: Index) => boolean;
}

export class ClientShares {
  readonly #options: ClientSharesOptions;
  readonly #clients = new Map<string, ClientShare>();
  #clientsMax = CLIENTS_KNOWN_MIN;

  constructor(options: ClientSharesOptions) {
    this.#options = options;
  }

  /** Returns an error if the client is at its limit. */
  beginWatch(client: string): RaftError | null {
    const max = this.#options.watchesPerClient ?? WATCHES_MAX * CLIENT_SHARE;
    const share = this.#shareOf(client);
    if (share.watchCount >= max) return this.#refusal(client, WATCH_WORDS, max);
    share.watchCount += 1;
    return null;
  }

  endWatch(client: string): void {
    this.#shareOf(client).watchCount -= 1;
  }

  /**
   * Counts a command that creates a session or a lease against the client's limit. Returns an
   * error, or a sink that the caller must use instead of `sink`.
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
