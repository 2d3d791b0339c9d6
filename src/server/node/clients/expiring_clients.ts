/**
 * Reports the clients whose certificate or token expires soon. A client is locked out at that time,
 * and only the nodes that it uses can see this in advance.
 *
 * @module
 */
import type { Note } from "../../../base/note_codes.ts";
import type { Clock, PeerCertificate } from "../../../base/runtime/runtime.ts";
import {
  formatTimeLeft,
  formatUtcDate,
  isRenewalDue,
} from "../../../wire/security/certificate_expiry.ts";
import { isIssuedToNode } from "./caller.ts";

const DAY_MS = 24 * 60 * 60 * 1000;

/** A credential with a shorter lifetime is meant to expire, or is renewed automatically. */
const LIFETIME_MS_MIN = 2 * DAY_MS;

/** A credential counts as in use for this long after its last use. That covers a daily job. */
const IN_USE_MS = 1.5 * DAY_MS;

/** The interval at which a status request also checks the open connections. */
const CONNECTION_CHECK_MS = 60_000;

const REPORTED_CLIENTS_MAX = 10;

export interface ClientCredential {
  readonly kind: "certificate" | "token";
  readonly name: string;
  readonly ids: readonly string[];
  readonly startsAtMs: number;
  readonly expiresAtMs: number;
}

interface ExpiringClientsOptions {
  readonly clock: Clock;
  readonly openCertificates: () => Iterable<PeerCertificate>;
  readonly isRevoked: (id: string) => boolean;
}

export class ExpiringClients {
  readonly #options: ExpiringClientsOptions;
  /** By kind and name, so that a renewed credential replaces the earlier one. */
  readonly #expiring = new Map<string, ClientCredential & { readonly usedAtMs: number }>();
  #connectionsCheckedAtMs = -Infinity;

  constructor(options: ExpiringClientsOptions) {
    this.#options = options;
  }

  /** Call this whenever the node accepts a credential. */
  record(credential: ClientCredential): void {
    const nowMs = this.#options.clock.wallMs();
    const key = `${credential.kind} ${credential.name}`;
    const isDue = credential.expiresAtMs - credential.startsAtMs >= LIFETIME_MS_MIN &&
      isRenewalDue(credential, { nowMs, isAuthority: false });
    this.#expiring.delete(key);
    if (isDue && this.#expiring.size < REPORTED_CLIENTS_MAX) {
      this.#expiring.set(key, { ...credential, usedAtMs: nowMs });
    }
  }

  /** Ignores the certificate of a node, which reports its own expiry. */
  recordCertificate(certificate: PeerCertificate): void {
    const { commonName: name, ids = [], startsAtMs, expiresAtMs } = certificate;
    if (startsAtMs === undefined || isIssuedToNode(certificate)) return;
    this.record({ kind: "certificate", name, ids, startsAtMs, expiresAtMs });
  }

  get notes(): Note[] {
    const { clock, isRevoked } = this.#options;
    this.#checkOpenConnections();
    const nowMs = clock.wallMs();
    for (const [key, { ids, usedAtMs, expiresAtMs }] of this.#expiring) {
      const isInUse = nowMs < Math.min(expiresAtMs, usedAtMs + IN_USE_MS) && !ids.some(isRevoked);
      if (!isInUse) this.#expiring.delete(key);
    }
    return Array.from(this.#expiring.values(), ({ kind, name, expiresAtMs }) => ({
      code: "client_expiring",
      message: `the ${kind} of client ${JSON.stringify(name)} expires in ` +
        `${formatTimeLeft(expiresAtMs - nowMs)}, on ${formatUtcDate(expiresAtMs)}: give that ` +
        `client a new ${kind}`,
    }));
  }

  /** A connection can stay open from long before the renewal was due. */
  #checkOpenConnections(): void {
    const { clock, openCertificates } = this.#options;
    if (clock.nowMs() - this.#connectionsCheckedAtMs < CONNECTION_CHECK_MS) return;
    this.#connectionsCheckedAtMs = clock.nowMs();
    // The certificate that expires first is recorded last, so that no renewed one hides it.
    const certificates = [...openCertificates()].sort((a, b) => b.expiresAtMs - a.expiresAtMs);
    for (const certificate of certificates) this.recordCertificate(certificate);
  }
}
