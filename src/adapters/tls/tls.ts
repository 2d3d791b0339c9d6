/**
 * Mutual TLS with node:tls. Node, Deno and Bun use this file to dial. Only Node and Deno use it to
 * listen.
 *
 * The runtime is configured to complete every handshake, and its verification result is checked
 * afterwards. This makes it possible to send the reason to a rejected peer. In TLS 1.3 the dialer
 * finishes its handshake before the listener has checked the dialer's certificate. A rejected dial
 * can therefore succeed, and then receive the reason as its first data.
 *
 * Session tickets are disabled, so that every connection presents the dialer's current certificate.
 * Deno issues tickets anyway; see verified_certificates.ts.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { isIP, type Socket } from "node:net";
import { setImmediate } from "node:timers";
import * as tls from "node:tls";
import { joinAddress, withoutFinalDot } from "../../base/address.ts";
import { asError } from "../../base/errors.ts";
import type {
  ByteStream,
  ConnectOptions,
  ListenOptions,
  PeerCertificate,
  TlsOptions,
} from "../../base/runtime/runtime.ts";
import { beginsWithTls } from "../../base/runtime/tls_start.ts";
import { OpeningStream, TLS_REQUIRED } from "./opening_stream.ts";
import {
  type ConnectingSocket,
  SocketStream,
  type SocketStreamOptions,
  type TakeOver,
} from "../tcp/socket_stream.ts";
import { networkError } from "../system_error.ts";
import { secureOptions } from "./secure_options.ts";
import { readTrust } from "./tls_facts.ts";
import {
  checkHandshake,
  expectedHost,
  isFailure,
  type TlsFailure,
  type TlsHandshakeOutcome,
  type TrustSettings,
} from "./tls_reasons.ts";

const MIN_VERSION = "TLSv1.3";

function serverOptions(options: TlsOptions): tls.TlsOptions {
  return { ...secureOptions(options), minVersion: MIN_VERSION };
}

/**
 * A per-connection object whose prototype is the shared TLS server. Event handlers receive it as
 * `this`, which identifies the connection of an event.
 */
interface ServerView extends tls.Server {
  readonly opening: OpeningStream;
  /** The runtime verifies the peer with the CAs that were set when the handshake started. */
  readonly trust: TrustSettings;
  /** The server reads this property for each connection. */
  readonly ALPNProtocols: Buffer | undefined;
}

/** The undocumented native handle from which a socket reads. */
interface NativeSocketHandle {
  readonly readStop?: () => void;
  readonly readStart?: () => void;
  /** The handle of the TCP connection under the TLS layer. */
  readonly _parent?: NativeSocketHandle;
}

/** On Deno, a paused TLS socket keeps reading into memory unless its TCP handle is stopped too. */
class EncryptedStream extends SocketStream {
  readonly #sourceHandle: NativeSocketHandle | null = null;
  #isPaused = false;

  constructor(socket: Socket, options: SocketStreamOptions) {
    super(socket, options);
    const { _handle } = socket as { readonly _handle?: NativeSocketHandle | null };
    if ("Deno" in globalThis) this.#sourceHandle = _handle?._parent ?? null;
  }

  protected override pauseSocket(): void {
    super.pauseSocket();
    this.#isPaused = true;
    this.#sourceHandle?.readStop?.();
    // Stop again later, because a read in progress restarts reading.
    if (this.#sourceHandle !== null) {
      setImmediate(() => this.#isPaused && this.#sourceHandle?.readStop?.());
    }
  }

  protected override resumeSocket(): void {
    this.#isPaused = false;
    this.#sourceHandle?.readStart?.();
    super.resumeSocket();
  }
}

export class TlsAcceptor {
  readonly #options: ListenOptions;
  /** This server does not listen on a port. `accept` passes connections to it. */
  readonly #server: tls.Server;
  #trust: TrustSettings;

  /** Throws if the certificate or the key is unusable. */
  constructor(options: ListenOptions & { readonly tls: TlsOptions }) {
    this.#options = options;
    this.#server = tls.createServer(serverOptions(options.tls));
    this.#trust = readTrust(options.tls);
    this.#server.on("secureConnection", function (this: ServerView, socket) {
      const result = verifySocketPeer(socket, { ...this.trust, side: "dialer" });
      const certificate = isFailure(result) ? null : result;
      const stream = new EncryptedStream(socket, { certificate, isAccepted: true });
      if (isFailure(result)) this.opening.refuse(stream, result);
      else this.opening.attach(stream);
    });
    this.#server.on("tlsClientError", function (this: ServerView, error, socket) {
      const { remoteAddress } = this.opening;
      this.opening.onSocketClosed(
        networkError(`TLS handshake with "${remoteAddress}" failed`, error),
      );
      socket.destroy();
    });
  }

  setTls(options: TlsOptions): void {
    this.#server.setSecureContext(serverOptions(options));
    this.#trust = readTrust(options);
  }

  /** Detects from the first bytes whether the peer uses TLS. */
  accept(socket: Socket, refusalOfUser: () => TlsFailure | null): void {
    const { remoteAddress: host = "?", remotePort: port = 0 } = socket;
    const remoteAddress = joinAddress({ host, port });
    const opening = new OpeningStream(remoteAddress, this.#options, () => socket.destroy());
    socket.on("error", (error) => {
      opening.onSocketClosed(networkError(`Connection to "${remoteAddress}" failed`, error));
    });
    socket.on("close", () => opening.onSocketClosed(null));
    socket.once("data", (first: Uint8Array) => {
      socket.pause();
      socket.unshift(first);
      if (beginsWithTls(first)) {
        opening.hasTlsStarted = true;
        const { beforeHandshake } = this.#options;
        if (beforeHandshake === undefined) return this.#upgradeToTls(socket, opening);
        return void beforeHandshake().then(() => this.#upgradeToTls(socket, opening));
      }
      const stream = new SocketStream(socket, { isAccepted: true });
      const refusal = this.#options.isTlsOptional === true ? refusalOfUser() : TLS_REQUIRED;
      if (refusal === null) opening.attach(stream);
      else opening.refuse(stream, refusal, first);
    });
    this.#options.onConnection(opening);
  }

  #upgradeToTls(socket: Socket, opening: OpeningStream): void {
    if (socket.destroyed) return;
    const own = { opening, trust: this.#trust, ALPNProtocols: this.#encodeAlpnProtocols(opening) };
    const view: ServerView = Object.assign(Object.create(this.#server), own);
    try {
      view.emit("connection", socket);
    } catch (error) {
      // A runtime may examine the certificate only here. An unusable one must not stop the process.
      socket.destroy(asError(error));
    }
  }

  /** Returns the ALPN list in the TLS wire format. */
  #encodeAlpnProtocols({ remoteAddress }: OpeningStream): Buffer | undefined {
    const names = this.#options.protocols?.(remoteAddress);
    return names &&
      Buffer.concat(names.map((name) => Buffer.from([name.length, ...Buffer.from(name)])));
  }
}

/**
 * Returns a function that opens a TLS connection and verifies the server's certificate. Throws if
 * the certificate or the key is unusable.
 */
export function tlsDialler(
  options: ConnectOptions & { readonly tls: TlsOptions },
  takeOver: TakeOver,
): () => ConnectingSocket {
  const { host, port, refusal } = options;
  // SNI and certificates do not include the final dot.
  const serverName = withoutFinalDot(options.tls.serverName ?? host);
  const secure: tls.ConnectionOptions = {
    ...secureOptions(options.tls),
    ...isIP(serverName) === 0 ? { servername: serverName } : {},
    checkServerIdentity: (_, certificate) => checkServerHost(serverName, certificate),
    minVersion: MIN_VERSION,
    host,
    port,
  };
  const trust = readTrust(options.tls);
  return () => {
    const socket = tls.connect(secure);
    const createStream = (): ByteStream => {
      const result = verifySocketPeer(socket, { ...trust, side: "listener", host: serverName });
      if (!isFailure(result)) {
        return takeOver(socket, result) ?? new EncryptedStream(socket, { certificate: result });
      }
      const { code, reason, reasonCode } = result;
      const stream = new SocketStream(socket);
      stream.start({ data: () => {}, closed: () => {} });
      if (refusal !== undefined) stream.write(refusal(reason, reasonCode));
      stream.close();
      throw Object.assign(new Error(reason), { code, reasonCode });
    };
    return { socket, connectEvent: "secureConnect", createStream };
  };
}

/** Returns an error unless the certificate is valid for the dialed host. */
function checkServerHost(dialed: string, certificate: tls.PeerCertificate): Error | undefined {
  return tls.checkServerIdentity(expectedHost(dialed, { ...certificate.issuer }), certificate);
}

function verifySocketPeer(
  socket: tls.TLSSocket,
  options: Pick<TlsHandshakeOutcome, keyof TrustSettings | "side" | "host">,
): PeerCertificate | TlsFailure {
  const { authorized, authorizationError } = socket;
  const { host } = options;
  const peerChain = socket.getPeerCertificate(true);
  // Check the host again, so that the result does not depend on the runtime's own check.
  const mismatch = authorized && host !== undefined && checkServerHost(host, peerChain);
  const error = mismatch || authorizationError;
  return checkHandshake({
    ...options,
    peerChain,
    verifyError: authorized && !mismatch
      ? null
      : String((error as { code?: string } | null)?.code ?? error),
    isResumed: socket.isSessionReused(),
  });
}
