/**
 * The certificate of a node while it runs: whether it is the node's own, whether it was replaced,
 * and how long it is valid.
 *
 * @module
 */
import { programWords, type Words } from "../../../base/advice.ts";
import {
  AUTHORITY_RENEWAL_FIX,
  certificateDatesFix,
  certificateFix,
  certificateRenewalFix,
} from "../../../base/security_advice.ts";
import { splitAddress } from "../../../base/address.ts";
import { DeniedError } from "../../../base/errors.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import type { CertificateReadings } from "../../../core/observability/node_readings.ts";
import type { Clock, Runtime, TimerHandle, TlsFacts } from "../../../base/runtime/runtime.ts";
import {
  dateObjection,
  dayOf,
  formatTimeLeft,
  isRenewalDue,
} from "../../../core/transport/certificate_expiry.ts";
import { Credentials, type TlsSource } from "../../../core/transport/credentials.ts";
import {
  hostNamedBy,
  hostObjection,
  nameObjection,
} from "../../../core/transport/node_identity.ts";
import { securedNetwork } from "../../../core/transport/secured_network.ts";
import { type Address, ANY_ID, type NodeId } from "../../../base/types.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";

/** How often files are looked at, in milliseconds. */
const LOOK_MS = 5_000;

/** What a node is secured with. */
export interface NodeCertificateOptions {
  readonly nodeId: NodeId;
  readonly tls: TlsSource;
  readonly tlsOptional?: boolean;
  readonly logger: Logger;
}

/** The certificate of one node. */
export class NodeCertificate {
  /** The world of the node, with a network that encrypts. */
  readonly runtime: Runtime;
  readonly #options: NodeCertificateOptions;
  readonly #clock: Clock;
  readonly #credentials: Credentials;
  /** Where others dial the node; empty where that is not known yet. */
  #address: Address | "" = "";
  #timer: TimerHandle | null = null;
  #isClosed = false;
  #opening: Promise<void> | null = null;
  /** Why new files could not be used, said once. */
  #refusal = "";

  /** Reads nothing yet. */
  constructor(runtime: Runtime, options: NodeCertificateOptions) {
    const { name, version, network, files, clock, random } = runtime;
    this.#options = options;
    this.#clock = clock;
    this.#credentials = new Credentials(options.tls, {
      holder: "node",
      clock,
      network,
      files,
      check: (facts) => this.#check(facts),
    });
    const { tlsOptional: isOptional = false } = options;
    const secured = securedNetwork(network, this.#credentials, { isOptional });
    this.runtime = { name, version, files, clock, random, network: secured };
  }

  /** What it says; null before it is read. */
  get facts(): TlsFacts | null {
    return this.#credentials.facts;
  }

  /**
   * Reads it, and looks after it from then on; several groups may share it.
   *
   * @throws {InvalidRequestError} If the files cannot be used.
   * @throws {DeniedError} If it is not that of this node, or not valid now.
   */
  open(): Promise<void> {
    return this.#opening ??= this.#open();
  }

  async #open(): Promise<void> {
    await this.#credentials.read();
    this.#credentials.follow(() => this.#changed());
    this.#look();
  }

  /**
   * The node is reached at `address` from now on.
   *
   * @throws {DeniedError} If nobody who dials it there could take its certificate.
   */
  reachedAt(address: Address): void {
    this.#address = address;
    if (this.facts !== null) this.#checkHolder(this.facts);
  }

  /**
   * Reads it again, and says what became of it.
   *
   * @returns Whether it is another one than before.
   * @throws {RaftError} If the new one cannot be used: the former one stays.
   */
  renew(): Promise<boolean> {
    this.#refusal = "";
    return this.#renew();
  }

  /** What people must do about it. */
  get notes(): Note[] {
    return this.#problems.map((message) => ({ code: "certificate", message }));
  }

  get #problems(): string[] {
    const refused = this.#refusal === "" ? [] : [
      `the new certificate cannot be used, so the previous one remains in use: ${this.#refusal}`,
    ];
    const { facts } = this;
    if (facts === null) return refused;
    const { own, authority, expiresAtMs } = facts;
    const holder = hostNamedBy(own) ?? this.#options.nodeId;
    const notes = refused;
    const nowMs = this.#clock.wallMs();
    if (isRenewalDue({ ...own, expiresAtMs }, { nowMs, isAuthority: false })) {
      notes.push(`its certificate ${this.#end(expiresAtMs)}: ${certificateRenewalFix(holder)}`);
    }
    if (isRenewalDue(authority, { nowMs, isAuthority: true })) {
      const end = this.#end(authority.expiresAtMs);
      const { commonName } = authority;
      notes.push(`the certificate authority "${commonName}" ${end}: ${AUTHORITY_RENEWAL_FIX}`);
    }
    return notes;
  }

  /** When they end, for metrics; null where nobody can tell. */
  get readings(): CertificateReadings | null {
    const { facts } = this;
    if (facts === null) return null;
    const { expiresAtMs, authority } = facts;
    return {
      expiresAtMs,
      authorityExpiresAtMs: authority.expiresAtMs,
      isDue: this.notes.length > 0,
    };
  }

  /** Looks after it no more. */
  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
  }

  async #renew(): Promise<boolean> {
    const { logger } = this.#options;
    try {
      const isNew = await this.#credentials.readAfresh();
      this.#refusal = "";
      return isNew;
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      if (this.#refusal !== reason) {
        logger.error("Cannot use the new certificate, keeping the previous one", { reason });
      }
      this.#refusal = reason;
      throw error;
    }
  }

  /** A dial may have read it first, so each change is told here. */
  #changed(): void {
    const { own, expiresAtMs } = this.facts ?? {};
    this.#options.logger.info("Loaded a new certificate", {
      event: "certificate",
      ...(own === undefined ? {} : { name: own.commonName, expires: dayOf(expiresAtMs!) }),
    });
  }

  #look(): void {
    if (this.#isClosed || "ca" in this.#options.tls) return;
    this.#timer = this.#clock.setTimer(
      () => {
        this.#renew().catch(() => {}).finally(() => this.#look());
      },
      LOOK_MS,
    );
  }

  #end(expiresAtMs: number): string {
    const leftMs = expiresAtMs - this.#clock.wallMs();
    if (leftMs <= 0) return `expired on ${dayOf(expiresAtMs)}`;
    return `expires in ${formatTimeLeft(leftMs)}, on ${dayOf(expiresAtMs)}`;
  }

  /** Who dials may look for another name than that of the host. */
  get #isHostChecked(): boolean {
    const host = splitAddress(this.#address)?.host ?? "";
    const isNamed = "serverName" in this.#options.tls;
    return !isNamed && !["", "0.0.0.0", "::"].includes(host);
  }

  /** Refuses a certificate that no other node would take for that of this one. */
  #check(facts: TlsFacts): void {
    this.#checkHolder(facts);
    this.#checkDates(facts);
  }

  #checkHolder({ own, isTrusted }: TlsFacts): void {
    const { nodeId } = this.#options;
    const objection = nameObjection(own, nodeId) ??
      (this.#isHostChecked ? hostObjection(own, this.#address) : null) ??
      // The others have such a list, too, and took the former one by it.
      (this.facts?.isTrusted && !isTrusted
        ? "its issuer is not among the new trusted CA certificates"
        : null);
    if (objection !== null) throw this.#denial(objection, [certificateFix(nodeId)]);
  }

  #checkDates(facts: TlsFacts): void {
    const { nodeId, logger } = this.#options;
    const nowMs = this.#clock.wallMs();
    const objection = dateObjection(facts, nowMs);
    if (objection === null) return;
    const { reason } = objection;
    const fix = certificateDatesFix(hostNamedBy(facts.own) ?? nodeId, { ...objection, nowMs });
    // An authority out of its time keeps no program from starting, but takes no good one's place.
    const isFormerValid = this.facts !== null && dateObjection(this.facts, nowMs) === null;
    if (isFormerValid || dateObjection({ ...facts, signers: [] }, nowMs) !== null) {
      throw this.#denial(reason, fix);
    }
    logger.warn("Peers and clients will reject this node's certificate until its chain is valid", {
      reason,
      fix: fix.map(programWords).join("; or "),
    });
  }

  #denial(objection: string, fix: readonly Words[]): DeniedError {
    const { nodeId } = this.#options;
    const node = nodeId === ANY_ID ? "a node without an id" : `node ${nodeId}`;
    return new DeniedError(`Cannot use this certificate for ${node}: ${objection}`, { fix });
  }
}
