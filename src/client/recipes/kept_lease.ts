/**
 * Keeps a lease alive in the background, and signals the application before the lease can expire.
 *
 * A lease expires by the cluster's clock, which never runs faster than real time. The lease
 * therefore lives for at least its full TTL after its last successful renewal was *sent*.
 *
 * Renewals are sent at a fixed interval, even if an earlier one is still pending. A slow renewal
 * therefore neither delays the next attempt nor is abandoned for it.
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
import { detectRuntime } from "../../adapters/detect.ts";
import type { Clock, Runtime, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Index } from "../../base/types.ts";
import type { KvLease } from "../../wire/key_value/kv_messages.ts";
import { pinCluster } from "../cluster_pin.ts";
import { LeaseNotFoundError } from "../key_value/key_value_response.ts";
import type { KeyValueClient } from "../key_value/key_value_client.ts";
import { OPTIONS, warnAboutOptions } from "../known_options.ts";
import type { ProposeOptions } from "../proposer.ts";

const TTL_MS = 10_000;

/**
 * Fractions of the TTL: the renewal interval, the retry interval after a failed renewal, and the
 * time without a renewal after which the lease counts as lost.
 */
const RENEWAL_SHARE = 1 / 4;
const RETRY_SHARE = 1 / 40;
const LOST_SHARE = 2 / 3;
/**
 * The timeout of a renewal, as a fraction of the TTL. It ends just before the lease counts as lost,
 * so that the renewal's error can explain the loss.
 */
const TIMEOUT_SHARE = LOST_SHARE - RENEWAL_SHARE - 1 / 100;
/** A lease needs at least this fraction of its TTL left before new work may start under it. */
const FRESH_SHARE = 1 / 2;

/**
 * Released leases that could not be revoked because the cluster was unavailable. The cluster's
 * clock stops during an outage, so their keys would block this process for a full TTL unless they
 * are revoked later.
 */
const unrevoked = new WeakMap<LeaseStore, Map<Index, object>>();

/**
 * True if retrying cannot renew the lease. After a restore, the new cluster denies the client, and
 * may already have given the lock to another holder.
 *
 * @ignore
 */
export function isPermanentRefusal(error: unknown): boolean {
  return error instanceof DeniedError || error instanceof SessionExpiredError ||
    error instanceof ShutdownError;
}

/** The lease methods of a {@linkcode KeyValueClient}, or of a compatible object. */
export type LeaseStore = Pick<KeyValueClient, "grantLease" | "keepLeaseAlive" | "revokeLease">;

/** The options of {@linkcode keepLease}. */
export interface KeepLeaseOptions {
  /**
   * The id of an existing lease to keep alive. Releasing does not revoke such a lease. Default: a
   * new lease is granted.
   */
  readonly leaseId?: Index;
  /**
   * The TTL of a new lease, in milliseconds. If this process is killed, the lease's keys remain for
   * up to this long. Default: 10,000.
   */
  readonly ttlMs?: number;
  /** Cancels the call. It has no effect after the lease has been returned. */
  readonly signal?: AbortSignal;
  /** The timeout for obtaining the lease, in milliseconds. Default: the client's timeout. */
  readonly timeoutMs?: number;
  /** The provider of the clock. Default: the detected JavaScript runtime. */
  readonly runtime?: Pick<Runtime, "clock">;
}

type SendOptions = Pick<ProposeOptions, "signal" | "timeoutMs">;

type TimerName = "renewal" | "loss";

interface Renewed {
  readonly id: Index;
  readonly ttlMs: number;
  readonly sentAtMs: number;
}

/**
 * A lease that is renewed in the background until it is released or lost. Created by
 * {@linkcode keepLease}. The renewals do not keep the process alive.
 */
export class KeptLease {
  /** The lease id. Attach keys to this id so that they expire with the lease. */
  readonly id: Index;
  /** The time for which the lease lives after each renewal, in milliseconds. */
  readonly ttlMs: number;
  /**
   * Keeps a request in the cluster that granted the lease.
   *
   * @ignore
   */
  readonly pin: object;
  readonly #store: LeaseStore;
  readonly #options: KeepLeaseOptions;
  readonly #clock: Clock;
  readonly #leaseLostController = new AbortController();
  /** Cancels pending requests after the lease is released or lost. */
  readonly #leaseEndedController = new AbortController();
  /** The latest time at which a successful renewal was sent. */
  #renewedAtMs: number;
  /** The time at which the latest renewal was sent, whatever its outcome. */
  #attemptedAtMs: number;
  readonly #timers = new Map<TimerName, TimerHandle>();
  #lastRenewalError: RaftError = new NoQuorumError("The lease keep-alive got no response in time");
  readonly #renewalListeners = new Set<(lease: KeptLease) => void>();

  /**
   * Starts to renew a lease whose last renewal was sent at `sentAtMs`.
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
    this.pin = pinCluster(options);
    this.#store = store;
    this.#options = options;
    this.#clock = options.clock;
    this.#renewedAtMs = sentAtMs;
    this.#attemptedAtMs = sentAtMs;
    this.#onRenewed(sentAtMs);
    this.#scheduleRenewal(RENEWAL_SHARE);
  }

  /**
   * A signal that is aborted if the lease was not renewed for two thirds of its TTL. Use the
   * remaining third to stop any work that depends on the lease.
   *
   * The signal is aborted immediately if the lease is found to be revoked, or if a renewal is
   * refused permanently, for example after a restore. Its `reason` is the error that caused the
   * loss.
   */
  get lost(): AbortSignal {
    return this.#leaseLostController.signal;
  }

  /** The minimum time that the lease has left, in milliseconds. */
  get remainingMs(): number {
    return Math.max(0, this.#renewedAtMs + this.ttlMs - this.#clock.nowMs());
  }

  /**
   * True if the lease was renewed recently enough to start new work under it.
   *
   * @ignore
   */
  get isFresh(): boolean {
    return !this.lost.aborted && this.remainingMs >= this.ttlMs * FRESH_SHARE;
  }

  /**
   * Stops this object, renews the lease, and returns a new `KeptLease` for the same lease id.
   * Returns null if the lease no longer exists.
   *
   * @ignore
   */
  async resume(send: SendOptions): Promise<KeptLease | null> {
    this.#stopRenewing();
    const clock = this.#clock;
    try {
      const renewed = await requestFreshLease(
        clock,
        () => this.#store.keepLeaseAlive(this.id, { ...send, ...this.pin }),
      );
      return new KeptLease(this.#store, renewed, { ...this.#options, clock });
    } catch (error) {
      if (error instanceof LeaseNotFoundError) return null;
      throw error;
    }
  }

  /** Calls `callback` after each successful renewal. Returns a function that unsubscribes it. */
  onRenewal(callback: (lease: KeptLease) => void): () => void {
    this.#renewalListeners.add(callback);
    return () => void this.#renewalListeners.delete(callback);
  }

  /**
   * Stops renewing the lease. If {@linkcode keepLease} created the lease, this also revokes it and
   * so deletes its keys.
   *
   * If the cluster is unavailable, the call still resolves. The keys then remain until the lease
   * expires, or until the next lease is obtained through the same store.
   */
  async release(): Promise<void> {
    this.#stopRenewing();
    if (this.#options.leaseId !== undefined) return;
    if (this.remainingMs === 0) return revokeLater(this.#store, this.id, this.pin);
    await revokeNowOrLater(this.#store, this.id, { timeoutMs: this.remainingMs, ...this.pin });
  }

  /** Releases the lease at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  /**
   * Marks the lease as lost after `gone` resolves, for example because the lock's key was deleted.
   * If `gone` rejects, the next renewal decides whether the lease is lost. The signal passed to
   * `gone` is aborted when the lease is released or lost.
   *
   * @ignore
   */
  async loseAfter(gone: (ended: AbortSignal) => Promise<void>): Promise<void> {
    const ended = this.#leaseEndedController.signal;
    try {
      await gone(ended);
      if (!ended.aborted) this.#markLeaseLost(new LeaseNotFoundError(this.id));
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      // Renew now: the next scheduled renewal of a long lease may be many minutes away.
      if (isPermanentRefusal(error) && !ended.aborted) await this.#renew();
    }
  }

  #markLeaseLost(reason: RaftError): void {
    this.#stopRenewing();
    this.#leaseLostController.abort(reason);
  }

  #stopRenewing(): void {
    this.#leaseEndedController.abort();
    for (const timer of this.#timers.values()) this.#clock.clearTimer(timer);
    this.#timers.clear();
  }

  #onRenewed(sentAtMs: number): void {
    this.#renewedAtMs = sentAtMs;
    const lostAtMs = sentAtMs + this.ttlMs * LOST_SHARE;
    this.#setTimer("loss", lostAtMs, () => this.#markLeaseLost(this.#lastRenewalError));
    for (const callback of this.#renewalListeners) callback(this);
  }

  async #renew(): Promise<void> {
    const sentAtMs = this.#clock.nowMs();
    const { signal } = this.#leaseEndedController;
    this.#attemptedAtMs = sentAtMs;
    this.#scheduleRenewal(RENEWAL_SHARE);
    try {
      // Slow renewals overlap, so they would otherwise keep the process alive forever.
      const send = { timeoutMs: this.ttlMs * TIMEOUT_SHARE, signal, isAwaited: false };
      await this.#store.keepLeaseAlive(this.id, { ...send, ...this.pin });
      // A later renewal may have succeeded first.
      if (!signal.aborted && sentAtMs > this.#renewedAtMs) this.#onRenewed(sentAtMs);
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof RaftError)) throw error;
      if (error instanceof LeaseNotFoundError || isPermanentRefusal(error)) {
        return this.#markLeaseLost(error);
      }
      // An unknown outcome does not explain why the lease was lost.
      if (!(error instanceof UnknownOutcomeError)) this.#lastRenewalError = error;
      if (sentAtMs === this.#attemptedAtMs) this.#scheduleRenewal(RETRY_SHARE);
    }
  }

  /** Schedules the next renewal for `fraction` × TTL after the latest attempt. */
  #scheduleRenewal(fraction: number): void {
    const atMs = this.#attemptedAtMs + this.ttlMs * fraction;
    this.#setTimer("renewal", atMs, () => void this.#renew());
  }

  /** Replaces the timer that has this name. */
  #setTimer(name: TimerName, atMs: number, callback: () => void): void {
    const previous = this.#timers.get(name);
    if (previous !== undefined) this.#clock.clearTimer(previous);
    const timer = this.#clock.setTimer(callback, Math.max(0, atMs - this.#clock.nowMs()));
    this.#clock.unref?.(timer);
    this.#timers.set(name, timer);
  }
}

async function revokeNowOrLater(store: LeaseStore, id: Index, send: SendOptions): Promise<void> {
  try {
    await store.revokeLease(id, send);
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    if (!(error instanceof LeaseNotFoundError)) revokeLater(store, id, pinCluster(send));
  }
}

function revokeLater(store: LeaseStore, id: Index, pin: object): void {
  unrevoked.set(store, (unrevoked.get(store) ?? new Map()).set(id, pin));
}

/**
 * Revokes the leases that were released while the cluster was unavailable.
 *
 * @ignore
 */
export async function revokeReleasedLeases(store: LeaseStore, send: SendOptions): Promise<void> {
  const leases = unrevoked.get(store) ?? [];
  unrevoked.delete(store);
  await Promise.all(
    Array.from(leases, ([id, pin]) => revokeNowOrLater(store, id, { ...send, ...pin })),
  );
}

/**
 * Grants or renews a lease, and renews it again if the response was slow. The TTL counts from the
 * time of sending, so the lease could otherwise be lost immediately.
 */
async function requestFreshLease(
  clock: Clock,
  request: (late?: Index) => Promise<KvLease>,
): Promise<Renewed> {
  let sentAtMs = clock.nowMs();
  const { id, ttlMs } = await request();
  if (clock.nowMs() - sentAtMs <= ttlMs * RENEWAL_SHARE) return { id, ttlMs, sentAtMs };
  sentAtMs = clock.nowMs();
  return { ...await request(id), sentAtMs };
}

/**
 * Grants a lease, or takes an existing one, and renews it in the background. Keys that are attached
 * to the lease exist as long as this process keeps renewing it.
 *
 * @throws {LeaseNotFoundError} If the lease given as `leaseId` does not exist.
 * @example Register a service while it is running
 * ```ts
 * import { keepLease } from "raft";
 *
 * await using lease = await keepLease(store, { ttlMs: 10_000 });
 * await store.put("service/1", "10.0.0.1:80", { lifetime: { type: "lease", leaseId: lease.id } });
 * lease.lost.addEventListener("abort", () => console.log("could not renew the lease"));
 * ```
 */
export async function keepLease(
  store: LeaseStore,
  options: KeepLeaseOptions = {},
): Promise<KeptLease> {
  warnAboutOptions(options, OPTIONS.keepLease);
  const { clock } = options.runtime ?? await detectRuntime();
  const { leaseId, ttlMs = TTL_MS, signal, timeoutMs } = options;
  const pin = pinCluster(options);
  const send = { signal, ...pin, ...(timeoutMs === undefined ? {} : { timeoutMs }) };
  const renewed = await requestFreshLease(clock, (id = leaseId) => {
    if (id === undefined) return store.grantLease(ttlMs, send);
    return store.keepLeaseAlive(id, send).catch((error) => {
      // The lease that was just granted has already expired, because this process was paused.
      if (leaseId === undefined && error instanceof LeaseNotFoundError) {
        return store.grantLease(ttlMs, send);
      }
      throw error;
    });
  });
  const lease = new KeptLease(store, renewed, { ...options, ...pin, clock });
  await revokeReleasedLeases(store, { signal, timeoutMs: renewed.ttlMs * RENEWAL_SHARE });
  return lease;
}
