/**
 * Encrypted connections by node:tls, which Node, Deno and Bun share for dialing, and the first two
 * for listening. Both sides prove who they are.
 *
 * The runtimes are told to let everybody through the handshake, and what they think of the other
 * side is asked for then: so whoever is refused can be told why. With TLS 1.3 the dialing side is
 * done before the accepting one has judged its certificate: a refused dial can resolve, and what
 * comes first on the connection is the reason.
 *
 * No session is handed out to be resumed, so that each connection shows the certificate that its
 * dialer has now. Deno does it all the same: see verified_certificates.ts.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { constants } from "node:crypto";
import { isIP, type Socket } from "node:net";
import { setImmediate } from "node:timers";
import * as tls from "node:tls";
import { joinAddress, withoutFinalDot } from "../../address.ts";
import type {
  ByteStream,
  ConnectOptions,
  ListenOptions,
  PeerCertificate,
  TlsOptions,
} from "../runtime.ts";
import { beginsWithTls } from "../tls_start.ts";
import { OpeningStream, SPEAKS_NO_TLS } from "./opening_stream.ts";
import { type Dialing, SocketStream, watchAccepted } from "./socket_stream.ts";
import { networkError } from "./system_error.ts";
import { readAuthorities, readTlsFacts } from "./tls_facts.ts";
import { type Handshake, isFailure, judgeHandshake, type TlsFailure } from "./tls_reasons.ts";
import { type TrustAnchors, trustAnchors } from "./trust_anchors.ts";

/** What each runtime is told to prove, and whom to trust. */
export interface SecureOptions extends TrustAnchors {
  readonly cert: string;
  readonly key: string;
  readonly requestCert: true;
  /** Who is let in is decided here, after the handshake. */
  readonly rejectUnauthorized: false;
  readonly secureOptions: number;
}

/**
 * What to tell a runtime. Throws where the certificates cannot be used: Deno would find out during
 * each handshake only, and keep it to itself.
 */
export function secureOptions(options: TlsOptions): SecureOptions {
  readTlsFacts(options);
  const { ca, certificate, key } = options;
  const policy = { requestCert: true, rejectUnauthorized: false } as const;
  const own = { cert: certificate, key };
  return { ...trustAnchors(ca), ...own, ...policy, secureOptions: constants.SSL_OP_NO_TICKET };
}

const MIN_VERSION = "TLSv1.3";

/** What a server of node:tls is told; throws as {@linkcode secureOptions} does. */
function serverOptions(options: TlsOptions): tls.TlsOptions {
  return { ...secureOptions(options), minVersion: MIN_VERSION };
}

/** The server as one connection sees it, so that what it tells finds that connection. */
interface Entrance extends tls.Server {
  readonly opening: OpeningStream;
  /** What a server makes of the option of this name, and asks for each connection. */
  readonly ALPNProtocols: Buffer | undefined;
}

/** What a socket reads by, which the runtimes do not document. */
interface Handle {
  readonly readStop?: () => void;
  readonly readStart?: () => void;
  /** What is beneath the encryption. */
  readonly _parent?: Handle;
}

/**
 * An encrypted connection. On Deno a paused TLS socket goes on reading into memory, unless what is
 * beneath the encryption is stopped as well.
 */
class EncryptedStream extends SocketStream {
  readonly #source: Handle | null = null;
  #isPaused = false;

  constructor(socket: Socket, certificate: PeerCertificate | null) {
    super(socket, certificate);
    const { _handle } = socket as { readonly _handle?: Handle | null };
    if ("Deno" in globalThis) this.#source = _handle?._parent ?? null;
  }

  override pause(): void {
    super.pause();
    this.#isPaused = true;
    this.#source?.readStop?.();
    // Once more when what is under way is over, as that begins to read again.
    if (this.#source !== null) setImmediate(() => this.#isPaused && this.#source?.readStop?.());
  }

  override resume(): void {
    this.#isPaused = false;
    this.#source?.readStart?.();
    super.resume();
  }

  override close(): void {
    this.resume();
    super.close();
  }
}

/** Takes the connections of a listener that wants TLS. */
export class TlsAcceptor {
  readonly #options: ListenOptions;
  /** Listens to nothing: each connection is given to it when it has shown that it wants TLS. */
  readonly #server: tls.Server;
  #authorities: Handshake["authorities"];

  /** Throws where certificate and key cannot be used. */
  constructor(options: ListenOptions & { readonly tls: TlsOptions }) {
    this.#options = options;
    this.#server = tls.createServer(serverOptions(options.tls));
    this.#authorities = readAuthorities(options.tls.ca);
    const judge = (socket: tls.TLSSocket): PeerCertificate | TlsFailure =>
      judgeSocket(socket, { side: "dialer", authorities: this.#authorities });
    this.#server.on("secureConnection", function (this: Entrance, socket) {
      watchAccepted(socket);
      const judgement = judge(socket);
      if (isFailure(judgement)) this.opening.refuse(new EncryptedStream(socket, null), judgement);
      else this.opening.become(new EncryptedStream(socket, judgement));
    });
    this.#server.on("tlsClientError", function (this: Entrance, error, socket) {
      const { remoteAddress } = this.opening;
      this.opening.lost(networkError(`TLS handshake with "${remoteAddress}" failed`, error));
      socket.destroy();
    });
  }

  /** Has connections from now on meet another certificate. */
  setTls(options: TlsOptions): void {
    this.#server.setSecureContext(serverOptions(options));
    this.#authorities = readAuthorities(options.ca);
  }

  /** Takes a connection. */
  accept(socket: Socket): void {
    const { remoteAddress: host = "?", remotePort: port = 0 } = socket;
    const remoteAddress = joinAddress({ host, port });
    const opening = new OpeningStream(remoteAddress, this.#options, () => socket.destroy());
    socket.on("error", (error) => {
      opening.lost(networkError(`Connection to "${remoteAddress}" failed`, error));
    });
    socket.on("close", () => opening.lost(null));
    socket.once("data", (first: Uint8Array) => {
      socket.pause();
      socket.unshift(first);
      if (beginsWithTls(first)) {
        const { beforeHandshake } = this.#options;
        if (beforeHandshake === undefined) return this.#encrypt(socket, opening);
        return void beforeHandshake().then(() => this.#encrypt(socket, opening));
      }
      watchAccepted(socket);
      if (this.#options.isTlsOptional === true) opening.become(new SocketStream(socket));
      else opening.refuse(new SocketStream(socket), SPEAKS_NO_TLS);
    });
    this.#options.onConnection(opening);
  }

  #encrypt(socket: Socket, opening: OpeningStream): void {
    if (socket.destroyed) return;
    const own = { opening, ALPNProtocols: this.#protocols() };
    const entrance: Entrance = Object.assign(Object.create(this.#server), own);
    entrance.emit("connection", socket);
  }

  /** What is spoken on the next connection, as TLS writes it. */
  #protocols(): Buffer | undefined {
    const names = this.#options.protocols?.();
    return names &&
      Buffer.concat(names.map((name) => Buffer.from([name.length, ...Buffer.from(name)])));
  }
}

/** How to dial with TLS. Throws where certificate and key cannot be used. */
export function tlsDialler(options: ConnectOptions & { readonly tls: TlsOptions }): () => Dialing {
  const { host, port, refusal } = options;
  // Neither SNI nor a certificate has the final dot of an absolute name.
  const serverName = withoutFinalDot(options.tls.serverName ?? host);
  const secure: tls.ConnectionOptions = {
    ...secureOptions(options.tls),
    ...isIP(serverName) === 0 ? { servername: serverName } : {},
    checkServerIdentity: (_, certificate) => tls.checkServerIdentity(serverName, certificate),
    minVersion: MIN_VERSION,
    host,
    port,
  };
  const authorities = readAuthorities(options.tls.ca);
  return () => {
    const socket = tls.connect(secure);
    const open = (): ByteStream => {
      const judgement = judgeSocket(socket, { side: "listener", authorities, host: serverName });
      if (!isFailure(judgement)) return new EncryptedStream(socket, judgement);
      const { code, reason, reasonCode } = judgement;
      const stream = new SocketStream(socket);
      stream.start({ data: () => {}, closed: () => {} });
      if (refusal !== undefined) stream.write(refusal(reason, reasonCode));
      stream.close();
      throw Object.assign(new Error(reason), { code, reasonCode });
    };
    return { socket, opened: "secureConnect", open };
  };
}

/** Who the other side is, or why it is not let in, after a handshake. */
function judgeSocket(
  socket: tls.TLSSocket,
  options: Pick<Handshake, "side" | "authorities" | "host">,
): PeerCertificate | TlsFailure {
  const { authorized, authorizationError: error } = socket;
  return judgeHandshake({
    ...options,
    shown: socket.getPeerCertificate(true),
    verdict: authorized ? null : String((error as { code?: string } | null)?.code ?? error),
    isResumed: socket.isSessionReused(),
  });
}
