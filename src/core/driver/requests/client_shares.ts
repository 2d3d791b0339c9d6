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
import { cliText } from "../../../base/advice.ts";
import { raiseLimitFix } from "../driver_advice.ts";
import { type RaftError, RefusedError } from "../../../base/errors.ts";
import { CLIENT_SHARE, LEASES_MAX, SESSIONS_MAX, WATCHES_MAX } from "../../../base/limits.ts";
import type { LimitName, LimitReports } from "../limit_reports.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { GrantedResourceKind } from "../../state_machine/exactly_once/command_gate.ts";
import type { Index } from "../../../base/types.ts";
import type { ClientBounds } from "../driver_options.ts";
import { observedSink } from "./observed_sink.ts";
import type { ProposalSink } from "./requests.ts";

type IdExistsCheck = (id: Index) => boolean;

/** Ended sessions or leases are first pruned at this many ids, and again at each doubling. */
const PRUNE_IDS_MIN = 64;
/** The maximum number of ids scanned per millisecond for a client that is at its limit. */
const SCAN_IDS_PER_MS = 1000;

/** Tracks either the sessions or the leases of one client. */
class ClientSessionOrLeaseIds {
  readonly #ids = new Set<Index>();
  #pruneAtSize = PRUNE_IDS_MIN;
  #prunedAtMs = -Infinity;
  /** The number of pending commands that would each create another session or lease. */
  pendingCount = 0;

  get count(): number {
    return this.#ids.size + this.pendingCount;
  }

  add(id: Index, exists: IdExistsCheck): void {
    this.#ids.add(id);
    if (this.#ids.size >= this.#pruneAtSize) this.#prune(exists);
  }

  /** At the limit, first prunes ids that no longer exist, subject to a rate limit. */
  isBelowLimit(max: number, { nowMs, exists }: { nowMs: number; exists: IdExistsCheck }): boolean {
    if (this.count < max) return true;
    const elapsedMs = nowMs - this.#prunedAtMs + 1;
    if (elapsedMs * SCAN_IDS_PER_MS < this.#ids.size) return false;
    this.#prunedAtMs = nowMs;
    this.#prune(exists);
    return this.count < max;
  }

  #prune(exists: IdExistsCheck): void {
    for (const id of this.#ids) if (!exists(id)) this.#ids.delete(id);
    this.#pruneAtSize = Math.max(PRUNE_IDS_MIN, 2 * this.#ids.size);
  }
}

class ClientShare {
  watchCount = 0;
  readonly session: ClientSessionOrLeaseIds = new ClientSessionOrLeaseIds();
  readonly lease: ClientSessionOrLeaseIds = new ClientSessionOrLeaseIds();

  get isEmpty(): boolean {
    return this.watchCount + this.session.count + this.lease.count === 0;
  }
}

/** Clients without resources are first pruned at this many clients, and again at each doubling. */
const PRUNE_CLIENTS_MIN = 1024;

export interface ClientSharesOptions extends ClientBounds {
  readonly clock: Clock;
  readonly limitReports: LimitReports;
  readonly exists: (grant: GrantedResourceKind, id: Index) => boolean;
}

export class ClientShares {
  readonly #options: ClientSharesOptions;
  readonly #clients = new Map<string, ClientShare>();
  #pruneAtClientCount = PRUNE_CLIENTS_MIN;

  constructor(options: ClientSharesOptions) {
    this.#options = options;
  }

  /** Returns an error if the client is at its limit. */
  beginWatch(client: string): RaftError | null {
    const max = this.#options.watchesPerClient ?? WATCHES_MAX * CLIENT_SHARE;
    const share = this.#getOrCreateShare(client);
    if (share.watchCount >= max) return this.#clientLimitError(client, WATCH_TEXT, max);
    share.watchCount += 1;
    return null;
  }

  endWatch(client: string): void {
    this.#getOrCreateShare(client).watchCount -= 1;
  }

  /**
   * Counts a command that creates a session or a lease against the client's limit. Returns an
   * error, or a sink that the caller must use instead of `sink`.
   */
  reserve(
    grant: GrantedResourceKind,
    client: string,
    sink: ProposalSink,
  ): ProposalSink | RaftError {
    const { clock, exists, sessionsPerClient, leasesPerClient } = this.#options;
    const max = grant === "session"
      ? sessionsPerClient ?? SESSIONS_MAX * CLIENT_SHARE
      : leasesPerClient ?? LEASES_MAX * CLIENT_SHARE;
    const holding = this.#getOrCreateShare(client)[grant];
    const isGranted = (id: Index): boolean => exists(grant, id);
    if (!holding.isBelowLimit(max, { nowMs: clock.nowMs(), exists: isGranted })) {
      return this.#clientLimitError(client, GRANT_TEXT[grant], max);
    }
    holding.pendingCount += 1;
    return observedSink(sink, (outcome) => {
      holding.pendingCount -= 1;
      if (outcome !== null) holding.add(outcome.index, isGranted);
    });
  }

  #getOrCreateShare(client: string): ClientShare {
    let share = this.#clients.get(client);
    if (share !== undefined) return share;
    if (this.#clients.size >= this.#pruneAtClientCount) {
      for (const [name, { isEmpty }] of this.#clients) if (isEmpty) this.#clients.delete(name);
      this.#pruneAtClientCount = Math.max(PRUNE_CLIENTS_MIN, 2 * this.#clients.size);
    }
    share = new ClientShare();
    this.#clients.set(client, share);
    return share;
  }

  #clientLimitError(
    client: string,
    { limit, option, what, fix }: LimitText,
    max: number,
  ): RaftError {
    const reason = `${client} has reached the per-client limit for ${what}: ${max}`;
    const fixes = [fix, raiseLimitFix(option)];
    const report = { client, reason, fix: fixes.map(cliText).join(", ") };
    this.#options.limitReports.reportRejection(limit, report);
    return new RefusedError(`Cannot accept the request: ${reason}`, [], {
      fix: fixes,
      lacks: "share",
    });
  }
}

interface LimitText {
  readonly limit: LimitName;
  readonly option: keyof ClientBounds;
  readonly what: string;
  readonly fix: string;
}

const WATCH_TEXT: LimitText = {
  limit: "watches_per_client",
  option: "watchesPerClient",
  what: "watches on this node",
  fix: "close some watches, or watch one prefix instead of many keys",
};

const GRANT_TEXT: Readonly<Record<GrantedResourceKind, LimitText>> = {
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
