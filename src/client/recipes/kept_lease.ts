/**
 * A lease that is kept alive, and says in time when it can be no longer.
 *
 * Its time runs on the clock of the cluster, which stands still while nobody leads and never goes
 * faster than others do. So it lives for its full time at least, counted from the moment when its
 * last renewal was *sent*: until then nothing that hangs on it is gone, whatever happens there.
 *
 * @module
 */
import {
  DeniedError,
  NoQuorumError,
  RaftError,
  SessionExpiredError,
  ShutdownError,
  UnknownOutcomeError,
} from "../../base/errors.ts";
import { detectRuntime } from "../../base/runtime/detect.ts";
import type { Clock, Runtime, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Index } from "../../base/types.ts";
import type { KvLease } from "../../core/wire/messages/kv_messages.ts";
import { LeaseNotFoundError } from "../key_value/key_value_answer.ts";
import type { KeyValueClient } from "../key_value/key_value_client.ts";
import { OPTIONS, tellOfOptions } from "../known_options.ts";
import type { ProposeOptions } from "../proposer.ts";

/** How long a lease lives without a renewal unless the user says otherwise, in milliseconds. */
const TTL_MS = 10_000;

/** The shares of its time after which it is renewed, tried again after a failure, and given up. */
const RENEWAL_SHARE = 1 / 4;
const RETRY_SHARE = 1 / 40;
const LOST_SHARE = 2 / 3;
/** With less than this share left it is too old to begin work with. */
const FRESH_SHARE = 1 / 2;

/**
 * The leases that were released while no node answered, by their store. The cluster's clock stood
 * still meanwhile, so their keys would stand in the way of this very process for their full time.
 */
const unrevoked = new WeakMap<LeaseStore, Set<Index>>();

/**
 * True if retrying cannot renew the lease: the cluster denies this client, or the session or the
 * client has ended. After a restore, the nodes deny the client because they are a new cluster, and
 * that cluster may already have given the lock to another holder.
 *
 * @ignore
 */
export function isPermanentRefusal(error: unknown): boolean {
  return error instanceof DeniedError || error instanceof SessionExpiredError ||
    error instanceof ShutdownError;
}

/** What keeps leases: a {@linkcode KeyValueClient}, or something like it. */
export type LeaseStore = Pick<KeyValueClient, "grantLease" | "keepLeaseAlive" | "revokeLease">;

/** The options of {@linkcode keepLease}. */
export interface KeepLeaseOptions {
  /** A lease that exists, and lives on when it is released; a new one unless given. */
  readonly leaseId?: Index;
  /**
   * How long a new one lives without a renewal, in milliseconds; 10,000 unless given. So long its
   * keys stay behind where this process is killed.
   */
  readonly ttlMs?: number;
  /** Gives up while there is no lease yet. */
  readonly signal?: AbortSignal;
  /** The time until there is one, in milliseconds; that of the client unless given. */
  readonly timeoutMs?: number;
  /** Whose clock counts; that of the runtime at hand unless given. */
  readonly runtime?: Pick<Runtime, "clock">;
}

/** How a request about a lease is sent. */
type Sending = Pick<ProposeOptions, "signal" | "timeoutMs">;

/** A lease whose last renewal was sent at `sentAtMs`. */
interface Renewed {
  readonly id: Index;
  readonly ttlMs: number;
  readonly sentAtMs: number;
}

/**
 * A lease that is renewed until it is released or lost: {@linkcode keepLease} makes one. It does
 * not keep its process from ending.
 */
export class KeptLease {
  /** Its id, for the keys that are to go away with it. */
  readonly id: Index;
  /** How long it lives after each renewal, in milliseconds. */
  readonly ttlMs: number;
  readonly #store: LeaseStore;
  readonly #options: KeepLeaseOptions;
  readonly #clock: Clock;
  readonly #lost = new AbortController();
  /** Ends what is under way once it is released or lost. */
  readonly #ended = new AbortController();
  #renewedAtMs: number;
  /** For the next renewal, and for when it is lost without one. */
  #timers: TimerHandle[] = [];
  #failure: RaftError = new NoQuorumError("The lease keep-alive got no response in time");
  readonly #listeners = new Set<(lease: KeptLease) => void>();

  /**
   * Keeps a lease whose last renewal was sent at `sentAtMs`.
   *
   * @ignore
   */
  constructor(
    store: LeaseStore,
    { id, ttlMs, sentAtMs }: Renewed,
    options: KeepLeaseOptions & { readonly clock: Clock },
  ) {
    this.id = id;
    this.ttlMs = ttlMs;
    this.#store = store;
    this.#options = options;
    this.#clock = options.clock;
    this.#renewedAtMs = sentAtMs;
    this.#renewed(sentAtMs);
  }

  /**
   * Aborted after two thirds of its time without a renewal: the last third is there to end what
   * must not go on without it. Aborted at once if the lease is revoked, or if a renewal is refused
   * permanently, as after a restore. The reason of the signal is the error that says why.
   */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** How long it lives at least, in milliseconds. */
  get remainingMs(): number {
    return Math.max(0, this.#renewedAtMs + this.ttlMs - this.#clock.nowMs());
  }

  /**
   * Whether it was renewed so lately that work may begin with it.
   *
   * @ignore
   */
  get isFresh(): boolean {
    return !this.lost.aborted && this.remainingMs >= this.ttlMs * FRESH_SHARE;
  }

  /**
   * Keeps the same lease anew in place of this, once a node answers; null where it has ended.
   *
   * @ignore
   */
  async resume(send: Sending): Promise<KeptLease | null> {
    this.#end();
    const clock = this.#clock;
    try {
      const renewed = await freshly(clock, () => this.#store.keepLeaseAlive(this.id, send));
      return new KeptLease(this.#store, renewed, { ...this.#options, clock });
    } catch (error) {
      if (error instanceof LeaseNotFoundError) return null;
      throw error;
    }
  }

  /** Calls back after each renewal, until the returned function is called. */
  onRenewal(callback: (lease: KeptLease) => void): () => void {
    this.#listeners.add(callback);
    return () => void this.#listeners.delete(callback);
  }

  /**
   * Renews it no more. One that was made for this is revoked: its keys are gone when this resolves,
   * or, where no node answers, when its time is over or this store keeps its next lease.
   */
  async release(): Promise<void> {
    this.#end();
    if (this.#options.leaseId !== undefined) return;
    if (this.remainingMs === 0) return revokeLater(this.#store, this.id);
    await revoke(this.#store, this.id, { timeoutMs: this.remainingMs });
  }

  /** Releases it at the end of the block that it was declared in by `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  /**
   * Loses it where `gone` resolves: what hung on it was taken away. An error does not lose it: the
   * next renewal decides. The signal ends it with the lease.
   *
   * @ignore
   */
  async loseAfter(gone: (ended: AbortSignal) => Promise<void>): Promise<void> {
    const ended = this.#ended.signal;
    try {
      await gone(ended);
      if (!ended.aborted) this.#lose(new LeaseNotFoundError(this.id));
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      // Renew now: the next scheduled renewal of a long lease may be many minutes away.
      if (isPermanentRefusal(error) && !ended.aborted) await this.#renew();
    }
  }

  #lose(reason: RaftError): void {
    this.#end();
    this.#lost.abort(reason);
  }

  #end(): void {
    this.#ended.abort();
    this.#clearTimers();
  }

  #renewed(sentAtMs: number): void {
    this.#renewedAtMs = sentAtMs;
    this.#clearTimers();
    this.#after(LOST_SHARE, () => this.#lose(this.#failure));
    this.#after(RENEWAL_SHARE, () => void this.#renew());
    for (const callback of this.#listeners) callback(this);
  }

  async #renew(): Promise<void> {
    const sentAtMs = this.#clock.nowMs();
    const { signal } = this.#ended;
    try {
      // Another leader may answer what this one does not.
      await this.#store.keepLeaseAlive(this.id, { timeoutMs: this.ttlMs * RENEWAL_SHARE, signal });
      if (!signal.aborted) this.#renewed(sentAtMs);
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof RaftError)) throw error;
      if (error instanceof LeaseNotFoundError || isPermanentRefusal(error)) {
        return this.#lose(error);
      }
      // That it may have arrived all the same says nothing about why.
      if (!(error instanceof UnknownOutcomeError)) this.#failure = error;
      const share = (sentAtMs - this.#renewedAtMs) / this.ttlMs;
      this.#after(share + RETRY_SHARE, () => void this.#renew());
    }
  }

  /** Calls back after a share of the time since the last renewal; a process may end before. */
  #after(share: number, callback: () => void): void {
    const atMs = this.#renewedAtMs + this.ttlMs * share;
    const timer = this.#clock.setTimer(callback, Math.max(0, atMs - this.#clock.nowMs()));
    this.#clock.unref?.(timer);
    this.#timers.push(timer);
  }

  #clearTimers(): void {
    for (const timer of this.#timers) this.#clock.clearTimer(timer);
    this.#timers = [];
  }
}

/** Revokes a lease that was released, or leaves it for the next time. */
async function revoke(store: LeaseStore, id: Index, send: Sending): Promise<void> {
  try {
    await store.revokeLease(id, send);
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    if (!(error instanceof LeaseNotFoundError)) revokeLater(store, id);
  }
}

function revokeLater(store: LeaseStore, id: Index): void {
  unrevoked.set(store, (unrevoked.get(store) ?? new Set<Index>()).add(id));
}

/**
 * Revokes the leases that were released while no node answered.
 *
 * @ignore
 */
export async function revokeReleased(store: LeaseStore, send: Sending): Promise<void> {
  const ids = unrevoked.get(store) ?? [];
  unrevoked.delete(store);
  await Promise.all(Array.from(ids, (id) => revoke(store, id, send)));
}

/**
 * Asks for a lease or its renewal, and once more where the answer is late: its time counts from the
 * question, so one that has waited for a leader would be lost at once.
 */
async function freshly(clock: Clock, ask: (late?: Index) => Promise<KvLease>): Promise<Renewed> {
  let sentAtMs = clock.nowMs();
  const { id, ttlMs } = await ask();
  if (clock.nowMs() - sentAtMs <= ttlMs * RENEWAL_SHARE) return { id, ttlMs, sentAtMs };
  sentAtMs = clock.nowMs();
  return { ...await ask(id), sentAtMs };
}

/**
 * Keeps a lease alive, so that keys live as long as this process does its work.
 *
 * @throws {LeaseNotFoundError} If the one that is named does not exist.
 * @example Say where a service is, as long as it is there
 * ```ts
 * import { keepLease } from "raft";
 *
 * await using lease = await keepLease(store, { ttlMs: 10_000 });
 * await store.put("service/1", "10.0.0.1:80", { lifetime: { type: "lease", leaseId: lease.id } });
 * lease.lost.addEventListener("abort", () => console.log("not in touch with the cluster"));
 * ```
 */
export async function keepLease(
  store: LeaseStore,
  options: KeepLeaseOptions = {},
): Promise<KeptLease> {
  tellOfOptions(options, OPTIONS.keepLease);
  const { clock } = options.runtime ?? await detectRuntime();
  const { leaseId, ttlMs = TTL_MS, signal, timeoutMs } = options;
  const send = { signal, ...(timeoutMs === undefined ? {} : { timeoutMs }) };
  const renewed = await freshly(clock, (id = leaseId) => {
    if (id === undefined) return store.grantLease(ttlMs, send);
    return store.keepLeaseAlive(id, send).catch((error) => {
      // The answer was late because this process stood still.
      if (leaseId === undefined && error instanceof LeaseNotFoundError) {
        return store.grantLease(ttlMs, send);
      }
      throw error;
    });
  });
  const lease = new KeptLease(store, renewed, { ...options, clock });
  await revokeReleased(store, { signal, timeoutMs: renewed.ttlMs * RENEWAL_SHARE });
  return lease;
}
