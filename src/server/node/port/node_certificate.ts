/**
 * Manages the TLS certificate of a running node. It checks that the certificate belongs to the
 * node, reloads it with the CAs and the revocation list, and reports when it expires. Open
 * connections would hide a renewed certificate that cannot work, so such a certificate is not loaded.
 *
 * @module
 */
import { libraryText, type Words } from "../../../base/advice.ts";
import {
  AUTHORITY_RENEWAL_FIX,
  certificateDatesFix,
  certificateFix,
  certificateRenewalFix,
} from "../../../base/advice/security_advice.ts";
import { hostOf, splitAddress } from "../../../base/address.ts";
import { DeniedError, errorMessage } from "../../../base/errors.ts";
import { TLS_RELOAD_MS } from "../../../base/limits.ts";
import type { Logger } from "../../../base/logger.ts";
import type { CertificateReadings } from "../../../core/driver/node_readings.ts";
import { deriveRuntime } from "../../../base/runtime/derive_runtime.ts";
import type { Clock, Runtime, TlsFacts, TlsOptions } from "../../../base/runtime/runtime.ts";
import {
  formatTimeLeft,
  formatUtcDate,
  isRenewalDue,
  validityProblem,
} from "../../../wire/security/certificate_expiry.ts";
import {
  type CertificateFault,
  certificateFaults,
} from "../../../wire/security/certificate_rules.ts";
import { Credentials, hasSecret, type TlsSource } from "../../../wire/security/credentials.ts";
import { hostNamedBy, hostProblem, nameProblem } from "../../../wire/security/node_identity.ts";
import { revocationDigest } from "../../../wire/security/revocation_digest.ts";
import { RevocationListError } from "../../../wire/security/revocation_list.ts";
import { securedNetwork } from "../../../wire/security/secured_network.ts";
import { trialHandshakeProblem } from "../../../wire/security/trial_handshake.ts";
import { type Address, ANY_ID, type NodeId } from "../../../base/types.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import type { Note } from "../../../base/note_codes.ts";
import { TLS_REVOKED_FILE } from "../../../core/storage/directory/tls_settings_file.ts";
import { TaskScope } from "../../../base/runtime/task_scope.ts";
import { serverIssuer } from "./server_issuer.ts";

export interface NodeCertificateOptions {
  readonly nodeId: NodeId;
  readonly tls: TlsSource;
  readonly tlsOptional?: boolean;
  readonly logger: Logger;
  /** With a secret, the certificate lists the hosts of this option and the following ones. */
  readonly advertise?: Address | undefined;
  readonly listen?: { readonly host: string };
  readonly etcd?: GatewayHosts | undefined;
  readonly api?: GatewayHosts | undefined;
}

interface GatewayHosts {
  readonly host: string;
  readonly allowedHosts?: readonly string[] | undefined;
}

export class NodeCertificate {
  /** The node's runtime, with a network that uses TLS. */
  readonly runtime: Runtime;
  /** The summary of the revocation list for the node's status. */
  revocations: NonNullable<NodeStatus["revocations"]> = {
    count: 0,
    digest: "",
    followsCluster: true,
  };
  readonly #options: NodeCertificateOptions;
  readonly #clock: Clock;
  readonly #credentials: Credentials;
  /** The advertised address. Empty until it is known. */
  #address: Address | "" = "";
  readonly #tasks: TaskScope;
  #opening: Promise<void> | null = null;
  /** The note about the last failed reload, or "". Each reason is logged only once. */
  #reloadFailure = "";

  /** `open` loads the certificate. */
  constructor(runtime: Runtime, options: NodeCertificateOptions) {
    const { network, files, clock } = runtime;
    this.#options = options;
    this.#clock = clock;
    this.#tasks = new TaskScope(clock);
    this.#credentials = new Credentials(options.tls, {
      holder: "node",
      clock,
      network,
      files,
      check: async (facts, tls) => {
        this.#checkSubject(facts);
        this.#checkDates(facts);
        // The node has issued a certificate from a secret itself.
        if (this.isFromSecret) return;
        this.#checkRules(facts);
        await this.#checkHandshake(runtime, facts, tls);
      },
      issuer: serverIssuer(() => this.#hosts, network.routes),
      isReloadedByOwner: true,
      logger: options.logger,
    });
    const { tlsOptional: isOptional = false } = options;
    const secured = securedNetwork(network, this.#credentials, { isOptional });
    this.runtime = deriveRuntime(runtime, { network: secured });
  }

  /** Null until the certificate is loaded. */
  get facts(): TlsFacts | null {
    return this.#credentials.certificateFacts;
  }

  /** The trusted CA certificates as PEM text. Empty until they are loaded. */
  get authorities(): string {
    return this.#credentials.current?.ca ?? "";
  }

  /** True if the node has issued its certificate from a cluster secret. */
  get isFromSecret(): boolean {
    return hasSecret(this.#options.tls);
  }

  /** False if the application passes the certificates as text. */
  get isFromFiles(): boolean {
    return !("ca" in this.#options.tls);
  }

  get credentials(): Credentials {
    return this.#credentials;
  }

  /** The ids of the revoked certificates and tokens. */
  get revokedIds(): ReadonlySet<string> {
    return this.#credentials.revokedIds;
  }

  /** Calls `changed` after new files were loaded. Returns a function that unsubscribes. */
  subscribe(changed: () => void): () => void {
    return this.#credentials.subscribe(changed);
  }

  /**
   * Loads the certificate and starts the periodic reload. Idempotent, because several nodes on one
   * port may share the certificate.
   *
   * @param dataPath If the revocation list is missing, the copy in this data directory applies.
   * @throws {InvalidRequestError} If the files cannot be used.
   * @throws {DeniedError} If the certificate does not belong to this node, or is not currently
   *   valid.
   */
  async open(dataPath?: string): Promise<void> {
    await (this.#opening ??= this.#open());
    if (dataPath === undefined) return;
    if (await this.#credentials.recallRevocations(`${dataPath}/${TLS_REVOKED_FILE}`)) {
      // This reload fails, and so raises the alarm about the missing list at once.
      await this.#reloadCredentials().catch(() => {});
    }
  }

  async #open(): Promise<void> {
    await this.#credentials.read();
    this.#updateRevocations();
    let { facts } = this;
    // A callback, because an outgoing connection may load new files before the periodic reload.
    this.subscribe(() => {
      if (!this.#updateRevocations() || facts !== this.facts) this.#logCertificate();
      facts = this.facts;
    });
    this.#scheduleReload();
  }

  /** Sets the advertised address. Throws a DeniedError if the certificate does not match it. */
  setAdvertised(address: Address): void {
    const hasChanged = address !== this.#address;
    this.#address = address;
    if (this.facts === null) return;
    this.#checkSubject(this.facts);
    // A failure is logged, and the periodic reload tries again.
    if (this.isFromSecret && hasChanged) this.#reloadCredentials().catch(() => {});
  }

  /**
   * Reloads the certificate, and returns true if it has changed. If the new one cannot be used,
   * this rejects and the previous one stays in use.
   */
  reload(): Promise<boolean> {
    this.#reloadFailure = "";
    return this.#reloadCredentials();
  }

  get notes(): Note[] {
    return this.#problems.map((message) => ({ code: "certificate", message }));
  }

  get #problems(): string[] {
    const notes = this.#reloadFailure === "" ? [] : [this.#reloadFailure];
    const { facts } = this;
    if (facts === null) return notes;
    const { own, authority, expiresAtMs } = facts;
    const holder = hostNamedBy(own) ?? this.#options.nodeId;
    const nowMs = this.#clock.wallMs();
    if (this.#isRevoked) {
      notes.push(`its certificate has been revoked: ${certificateRenewalFix(holder)}`);
    }
    if (isRenewalDue({ ...own, expiresAtMs }, { nowMs, isAuthority: false })) {
      notes.push(
        `its certificate ${this.#expiryText(expiresAtMs)}: ${certificateRenewalFix(holder)}`,
      );
    }
    if (isRenewalDue(authority, { nowMs, isAuthority: true })) {
      const end = this.#expiryText(authority.expiresAtMs);
      const { commonName } = authority;
      notes.push(`the certificate authority "${commonName}" ${end}: ${AUTHORITY_RENEWAL_FIX}`);
    }
    return notes;
  }

  /** False if peers and clients reject the certificate at this time. */
  get isValid(): boolean {
    const { facts } = this;
    return facts === null ||
      (!this.#isRevoked && validityProblem(facts, this.#clock.wallMs()) === null);
  }

  get #isRevoked(): boolean {
    return this.facts?.own.ids?.some((id) => this.revokedIds.has(id)) ?? false;
  }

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

  close(): void {
    this.#tasks.close();
  }

  async #reloadCredentials(): Promise<boolean> {
    const { logger } = this.#options;
    try {
      const isNew = await this.#credentials.reload();
      this.#reloadFailure = "";
      return isNew;
    } catch (error) {
      const reason = errorMessage(error);
      const what = error instanceof RevocationListError ? "revocation list" : "certificate";
      const note = `the new ${what} cannot be used, so the previous one remains in use: ${reason}`;
      if (this.#reloadFailure !== note) {
        logger.error(`Cannot use the new ${what}, keeping the previous one`, {
          event: "certificate_not_loaded",
          reason,
        });
      }
      this.#reloadFailure = note;
      throw error;
    }
  }

  /** Returns true if the revocation list has changed. */
  #updateRevocations(): boolean {
    const count = this.revokedIds.size;
    const digest = count === 0 ? "" : revocationDigest(this.revokedIds);
    if (digest === this.revocations.digest) return false;
    this.revocations = { ...this.revocations, count, digest };
    this.#options.logger.info("Loaded the revocation list", {
      event: "revocation_list_loaded",
      count,
      digest,
    });
    return true;
  }

  #logCertificate(): void {
    const { own, expiresAtMs } = this.facts ?? {};
    this.#options.logger.info("Loaded a new certificate", {
      event: "certificate",
      ...(own === undefined ? {} : { name: own.commonName, expires: formatUtcDate(expiresAtMs!) }),
    });
  }

  #scheduleReload(): void {
    if (!this.isFromFiles) return;
    const reload = () =>
      this.#reloadCredentials().catch(() => {}).finally(() => this.#scheduleReload());
    this.#tasks.setTimer(reload, TLS_RELOAD_MS);
  }

  #expiryText(expiresAtMs: number): string {
    const leftMs = expiresAtMs - this.#clock.wallMs();
    if (leftMs <= 0) return `expired on ${formatUtcDate(expiresAtMs)}`;
    return `expires in ${formatTimeLeft(leftMs)}, on ${formatUtcDate(expiresAtMs)}`;
  }

  /** The hosts at which the node is reached. */
  get #hosts(): string[] {
    const { advertise = "", listen, api, etcd } = this.#options;
    const listening = [listen, api, etcd].map((port) => port?.host ?? "");
    const allowed = [api, etcd].flatMap((port) => port?.allowedHosts ?? []);
    return [hostOf(this.#address || advertise), ...listening, ...allowed];
  }

  /** False if the advertised host is unknown or a wildcard, or if peers verify another name. */
  get #isHostChecked(): boolean {
    const host = splitAddress(this.#address)?.host ?? "";
    const isNamed = "serverName" in this.#options.tls || this.isFromSecret;
    return !isNamed && !["", "0.0.0.0", "::"].includes(host);
  }

  #checkSubject({ own, isTrusted }: TlsFacts): void {
    const { nodeId } = this.#options;
    const problem = nameProblem(own, nodeId) ??
      (this.#isHostChecked ? hostProblem(own, this.#address) : null) ??
      // The peers probably trust the same CA certificates as this node.
      (this.facts?.isTrusted && !isTrusted
        ? "its issuer is not among the new trusted CA certificates"
        : null);
    if (problem !== null) throw this.#unusableCertificateError(problem, [certificateFix(nodeId)]);
  }

  #checkDates(facts: TlsFacts): void {
    const { nodeId, logger } = this.#options;
    const nowMs = this.#clock.wallMs();
    const problem = validityProblem(facts, nowMs);
    if (problem === null) return;
    const { reason } = problem;
    const fix = certificateDatesFix(hostNamedBy(facts.own) ?? nodeId, { ...problem, nowMs });
    // An invalid CA date causes only a warning at startup, but must not replace a valid chain.
    const isFormerValid = this.facts !== null && validityProblem(this.facts, nowMs) === null;
    // The expiry of the certificate in use must not prevent the removal of a CA.
    const isSame = facts.own.ids !== undefined &&
      facts.own.ids.join() === this.facts?.own.ids?.join();
    if (isSame && !isFormerValid) return;
    if (isFormerValid || validityProblem({ ...facts, signers: [] }, nowMs) !== null) {
      throw this.#unusableCertificateError(reason, fix);
    }
    logger.warn("Peers and clients will reject this node's certificate until its chain is valid", {
      event: "certificate_invalid",
      reason,
      fix: fix.map(libraryText).join("; or "),
    });
  }

  /**
   * A fault is tolerated at startup, and if the certificate in use has it too. A single node, or a
   * cluster on one runtime, may work with that fault, and must be able to start and to renew.
   */
  #checkRules(facts: TlsFacts): void {
    const known = faultsOf(this.facts).map(({ message }) => message);
    for (const { message, fix } of faultsOf(facts)) {
      if (known.includes(message)) continue;
      if (this.facts !== null) throw this.#unusableCertificateError(message, [fix]);
      this.#options.logger.warn("Peers and clients may reject this node's certificate", {
        event: "certificate_invalid",
        reason: message,
        fix,
      });
    }
  }

  /** Rejects new credentials that fail a handshake with themselves, if the ones in use pass it. */
  async #checkHandshake(runtime: Runtime, facts: TlsFacts, tls: TlsOptions): Promise<void> {
    const [formerTls, formerFacts] = [this.#credentials.current, this.facts];
    if (formerTls === null || formerFacts === null) return;
    const problemOf = ({ own }: TlsFacts, one: TlsOptions): Promise<string | null> =>
      trialHandshakeProblem(runtime, { ...one, revoked: [...this.revokedIds] }, own.hosts[0] ?? "");
    const problem = await problemOf(facts, tls);
    // If both fail, the trial proves nothing. For example, the process may not be allowed to listen.
    if (problem === null || await problemOf(formerFacts, formerTls) !== null) return;
    const fix = certificateFix(this.#options.nodeId);
    throw this.#unusableCertificateError(`a trial handshake failed: ${problem}`, [fix]);
  }

  #unusableCertificateError(problem: string, fix: readonly Words[]): DeniedError {
    const { nodeId } = this.#options;
    const node = nodeId === ANY_ID ? "a node without an id" : `node ${nodeId}`;
    return new DeniedError(`Cannot use this certificate for ${node}: ${problem}`, { fix });
  }
}

function faultsOf(facts: TlsFacts | null): CertificateFault[] {
  return facts?.profile === undefined ? [] : certificateFaults(facts.profile, "node");
}
