/**
 * TLS for connections accepted by Bun's native listener. It needs about 10% less CPU time per
 * message than node:tls on Bun.
 *
 * @module
 */
import { joinBytes } from "../../base/bytes.ts";
import { asError } from "../../base/errors.ts";
import type { ListenOptions, TlsOptions } from "../../base/runtime/runtime.ts";
import { beginsWithTls } from "../../base/runtime/tls_start.ts";
import { OpeningStream, TLS_REQUIRED } from "../tls/opening_stream.ts";
import type { RawCertificate } from "../tls/peer_certificate.ts";
import { networkError, systemErrorCode } from "../system_error.ts";
import { type SecureOptions, secureOptions } from "../tls/secure_options.ts";
import { readTrust } from "../tls/tls_facts.ts";
import { checkHandshake, isFailure, type TrustSettings } from "../tls/tls_reasons.ts";
import {
  type BunSocket,
  type BunSocketEvents,
  type BunSocketHandler,
  BunStream,
  remoteAddressOf,
  socketHandler,
} from "./bun_stream.ts";
import { BunTlsStream, MIN_VERSION } from "./bun_tls_stream.ts";
import type { TlsFailure } from "../tls/tls_reasons.ts";
import type { UserGate } from "../peer_user.ts";

interface TlsConfig {
  readonly secure: SecureOptions;
  readonly trust: TrustSettings;
}

interface AcceptorOptions extends ListenOptions {
  /** Returns the reason to refuse a plaintext client, or null to admit it. */
  readonly checkPlaintext: (socket: BunSocket) => TlsFailure | null;
}

function buildTlsConfig(options: TlsOptions): TlsConfig {
  return { secure: secureOptions(options), trust: readTrust(options) };
}

export class BunTlsAcceptor {
  readonly #options: AcceptorOptions;
  #tlsConfig: TlsConfig;

  /**
   * Throws if the certificate or the key is unusable. `gate` applies to plaintext clients, if
   * TLS is optional.
   */
  constructor(options: ListenOptions & { readonly tls: TlsOptions }, gate: UserGate | null) {
    const checkPlaintext = (socket: BunSocket): TlsFailure | null =>
      options.isTlsOptional === true ? gate?.refusalOf(socket) ?? null : TLS_REQUIRED;
    this.#options = { ...options, checkPlaintext };
    this.#tlsConfig = buildTlsConfig(options.tls);
  }

  setTls(options: TlsOptions): void {
    this.#tlsConfig = buildTlsConfig(options);
  }

  accept(socket: BunSocket): void {
    const pending = new PendingSocket(
      socket as UpgradableSocket,
      this.#options,
      () => this.#tlsConfig,
    );
    this.#options.onConnection(pending.opening);
  }
}

/** Handles an accepted socket until it proves to be plaintext or finishes its TLS handshake. */
class PendingSocket implements BunSocketEvents {
  readonly opening: OpeningStream;
  readonly #socket: UpgradableSocket;
  /** After the TLS upgrade, closing the raw socket has no effect. Close this socket instead. */
  #activeSocket: BunSocket;
  readonly #options: AcceptorOptions;
  readonly #tlsConfig: () => TlsConfig;
  #error: Error | null = null;
  /** The chunks received while waiting for `beforeHandshake`, or null if not waiting. */
  #clientHelloChunks: Uint8Array[] | null = null;
  #isEncrypted = false;

  constructor(socket: UpgradableSocket, options: AcceptorOptions, security: () => TlsConfig) {
    socket.data = this;
    this.#socket = socket;
    this.#activeSocket = socket;
    this.#options = options;
    this.#tlsConfig = security;
    this.opening = new OpeningStream(remoteAddressOf(socket), options, () => {
      this.#activeSocket.terminate();
    });
  }

  received(first: Uint8Array): void {
    // After the upgrade, the TLS socket reads the data itself.
    if (this.#isEncrypted) return;
    if (this.#clientHelloChunks !== null) return void this.#clientHelloChunks.push(first);
    if (beginsWithTls(first)) return this.#prepareHandshake(first);
    const stream = new BunStream(this.#socket);
    const refusal = this.#options.checkPlaintext(this.#socket);
    if (refusal === null) this.opening.attach(stream);
    else this.opening.refuse(stream, refusal, first);
    stream.received(first);
  }

  drained(): void {}

  remoteEnded(): void {
    this.#activeSocket.terminate();
  }

  closed(error: Error | null): void {
    this.#clientHelloChunks = null;
    const reason = this.#error ?? error;
    // Defer, because the handler may have called `terminate`, which calls this synchronously.
    queueMicrotask(() =>
      this.opening.onSocketClosed(
        reason === null
          ? null
          : networkError(`TLS handshake with "${this.opening.remoteAddress}" failed`, reason),
      )
    );
  }

  /** The ALPN names in the length-prefixed TLS wire format. */
  get #alpnOptions(): { readonly ALPNProtocols?: string } {
    const { protocols } = this.#options;
    if (protocols === undefined) return {};
    const names = protocols(this.opening.remoteAddress).map((name) =>
      `${String.fromCharCode(name.length)}${name}`
    );
    return { ALPNProtocols: names.join("") };
  }

  #prepareHandshake(first: Uint8Array): void {
    this.opening.hasTlsStarted = true;
    const { beforeHandshake } = this.#options;
    if (beforeHandshake === undefined) return this.#upgradeToTls(first);
    this.#clientHelloChunks = [first];
    this.#socket.pause();
    void beforeHandshake().then(() => {
      // The connection was closed during the wait.
      if (this.#clientHelloChunks === null) return;
      const hello = joinBytes(this.#clientHelloChunks);
      this.#clientHelloChunks = null;
      this.#socket.resume();
      this.#upgradeToTls(hello);
    });
  }

  #upgradeToTls(first: Uint8Array): void {
    this.#isEncrypted = true;
    try {
      this.#activeSocket = this.#startHandshake(first);
    } catch (error) {
      // Bun examines the certificate only here. An unusable one must not stop the process.
      this.#error = asError(error);
      this.#socket.terminate();
    }
  }

  #startHandshake(first: Uint8Array): SecureSocket {
    const { secure, trust } = this.#tlsConfig();
    const [, encrypted] = this.#socket.upgradeTLS({
      data: this,
      isServer: true,
      initialData: first,
      tls: { ...secure, ...this.#alpnOptions, minVersion: MIN_VERSION },
      socket: {
        ...socketHandler(() => {}),
        handshake: (socket, isDone, error) => {
          if (isDone || error === null) return this.#onHandshake(socket, error, trust);
          this.#error ??= error;
          socket.terminate();
        },
        error: (_, error) => this.#error ??= error,
      },
    });
    return encrypted;
  }

  #onHandshake(socket: SecureSocket, certError: Error | null, trust: TrustSettings): void {
    const result = checkHandshake({
      peerChain: socket.getPeerCertificate(false),
      verifyError: certError === null ? null : systemErrorCode(certError),
      isResumed: socket.isSessionReused(),
      ...trust,
      side: "dialer",
    });
    if (isFailure(result)) this.opening.refuse(new BunTlsStream(socket), result);
    else this.opening.attach(new BunTlsStream(socket, { certificate: result }));
  }
}

export interface SecureSocket extends BunSocket {
  /**
   * Returns null or an empty object if the peer presented no certificate. Unlike in node:tls, pass
   * false to get the whole chain.
   */
  getPeerCertificate(isAbbreviated: boolean): Partial<RawCertificate> | null;
  isSessionReused(): boolean;
}

interface UpgradableSocket extends BunSocket {
  /** Returns the raw socket, which continues to receive encrypted bytes, and the TLS socket. */
  upgradeTLS(options: {
    readonly data: BunSocketEvents;
    readonly isServer: boolean;
    /** The handshake bytes that were already read from the socket. */
    readonly initialData: Uint8Array;
    readonly tls: SecureOptions & {
      readonly ALPNProtocols?: string;
      readonly minVersion: number;
    };
    readonly socket: Omit<BunSocketHandler, "error"> & {
      /** Called once. Even if `isDone` is true, `error` may report a certificate error. */
      handshake(socket: SecureSocket, isDone: boolean, error: Error | null): void;
      error(socket: BunSocket, error: Error): void;
    };
  }): readonly [BunSocket, SecureSocket];
}
