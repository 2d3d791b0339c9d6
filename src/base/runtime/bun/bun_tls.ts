/**
 * TLS on the connections of Bun's own listener, which costs a tenth less processor time a message
 * than node:tls does there.
 *
 * @module
 */
import { joinBytes } from "../../bytes.ts";
import type { ListenOptions, TlsOptions } from "../runtime.ts";
import { beginsWithTls } from "../tls_start.ts";
import { OpeningStream, SPEAKS_NO_TLS } from "../shared/opening_stream.ts";
import type { RawCertificate } from "../shared/peer_certificate.ts";
import { networkError, systemErrorCode } from "../shared/system_error.ts";
import { type SecureOptions, secureOptions } from "../shared/tls.ts";
import { readAuthorities } from "../shared/tls_facts.ts";
import { type Handshake, isFailure, judgeHandshake } from "../shared/tls_reasons.ts";
import {
  type BunSocket,
  type BunSocketEvents,
  type BunSocketHandler,
  BunStream,
  remoteAddressOf,
  socketHandler,
} from "./bun_stream.ts";

/** TLS 1.3, as Bun's own calls write it. */
const MIN_VERSION = 0x0304;

/** What a listener proves, and whom it trusts. */
interface Security {
  readonly secure: SecureOptions;
  readonly authorities: Handshake["authorities"];
}

function securityOf(options: TlsOptions): Security {
  return { secure: secureOptions(options), authorities: readAuthorities(options.ca) };
}

/** Takes the connections of a listener that wants TLS. */
export class BunTlsAcceptor {
  readonly #options: ListenOptions;
  #security: Security;

  /** Throws where certificate and key cannot be used. */
  constructor(options: ListenOptions & { readonly tls: TlsOptions }) {
    this.#options = options;
    this.#security = securityOf(options.tls);
  }

  /** Has connections from now on meet another certificate. */
  setTls(options: TlsOptions): void {
    this.#security = securityOf(options);
  }

  /** Takes a connection. */
  accept(socket: BunSocket): void {
    const entrance = new Entrance(socket as UpgradableSocket, this.#options, () => this.#security);
    this.#options.onConnection(entrance.opening);
  }
}

/** Hears of a connection until it is known who is there. */
class Entrance implements BunSocketEvents {
  readonly opening: OpeningStream;
  readonly #socket: UpgradableSocket;
  /** What ends the connection: once TLS has begun, the first socket ends nothing any more. */
  #last: BunSocket;
  readonly #options: ListenOptions;
  readonly #security: () => Security;
  /** Why the handshake has failed. */
  #error: Error | null = null;
  /** What has come while the handshake waits; null where it does not. */
  #hello: Uint8Array[] | null = null;
  #isEncrypted = false;

  constructor(socket: UpgradableSocket, options: ListenOptions, security: () => Security) {
    socket.data = this;
    this.#socket = socket;
    this.#last = socket;
    this.#options = options;
    this.#security = security;
    this.opening = new OpeningStream(remoteAddressOf(socket), options, () => {
      this.#last.terminate();
    });
  }

  received(first: Uint8Array): void {
    // What follows is for the encrypted socket, which reads it itself.
    if (this.#isEncrypted) return;
    if (this.#hello !== null) return void this.#hello.push(first);
    if (beginsWithTls(first)) return this.#prepare(first);
    const stream = new BunStream(this.#socket);
    if (this.#options.isTlsOptional === true) this.opening.become(stream);
    else this.opening.refuse(stream, SPEAKS_NO_TLS);
    stream.received(first);
  }

  drained(): void {}

  otherSideEnded(): void {
    this.#last.terminate();
  }

  closed(error: Error | null): void {
    this.#hello = null;
    const reason = this.#error ?? error;
    // Bun calls this from within terminate, which the program may have called itself.
    queueMicrotask(() =>
      this.opening.lost(
        reason === null
          ? null
          : networkError(`TLS handshake with "${this.opening.remoteAddress}" failed`, reason),
      )
    );
  }

  /** What Bun is told to speak, as TLS writes it. */
  get #protocols(): { readonly ALPNProtocols?: string } {
    const { protocols } = this.#options;
    if (protocols === undefined) return {};
    const names = protocols().map((name) => `${String.fromCharCode(name.length)}${name}`);
    return { ALPNProtocols: names.join("") };
  }

  #prepare(first: Uint8Array): void {
    const { beforeHandshake } = this.#options;
    if (beforeHandshake === undefined) return this.#encrypt(first);
    this.#hello = [first];
    this.#socket.pause();
    void beforeHandshake().then(() => {
      // It has ended meanwhile.
      if (this.#hello === null) return;
      const hello = joinBytes(this.#hello);
      this.#hello = null;
      this.#socket.resume();
      this.#encrypt(hello);
    });
  }

  #encrypt(first: Uint8Array): void {
    this.#isEncrypted = true;
    const [, encrypted] = this.#socket.upgradeTLS({
      data: this,
      isServer: true,
      initialData: first,
      tls: { ...this.#security().secure, ...this.#protocols, minVersion: MIN_VERSION },
      socket: {
        ...socketHandler(() => {}),
        handshake: (socket, isDone, error) =>
          this.#shakenHands(socket, isDone ? null : error, error),
        error: (_, error) => this.#error ??= error,
      },
    });
    this.#last = encrypted;
  }

  #shakenHands(socket: SecureSocket, failure: Error | null, doubt: Error | null): void {
    if (failure !== null) {
      this.#error ??= failure;
      return socket.terminate();
    }
    const judgement = judgeHandshake({
      shown: socket.getPeerCertificate(false),
      verdict: doubt === null ? null : systemErrorCode(doubt),
      isResumed: socket.isSessionReused(),
      authorities: this.#security().authorities,
      side: "dialer",
    });
    if (isFailure(judgement)) this.opening.refuse(new BunTlsStream(socket), judgement);
    else this.opening.become(new BunTlsStream(socket, { certificate: judgement }));
  }
}

/**
 * An encrypted connection. Bun reads many records at once, and hands all of them over, whoever
 * pauses it meanwhile: they wait here.
 */
class BunTlsStream extends BunStream {
  #isPaused = false;
  /** What has happened since, in order. */
  readonly #held: (() => void)[] = [];

  override pause(): void {
    this.#isPaused = true;
    super.pause();
  }

  override resume(): void {
    super.resume();
    this.#isPaused = false;
    // Not from within: whoever resumes may be hearing of something.
    if (this.#held.length > 0) queueMicrotask(() => this.#release());
  }

  override close(): void {
    super.close();
    this.resume();
  }

  override received(chunk: Uint8Array): void {
    if (this.#mayPass) super.received(chunk);
    else this.#held.push(() => super.received(chunk));
  }

  override otherSideEnded(): void {
    if (this.#mayPass) super.otherSideEnded();
    else this.#held.push(() => super.otherSideEnded());
  }

  override closed(error: Error | null): void {
    this.#isPaused = false;
    this.#release();
    super.closed(error);
  }

  get #mayPass(): boolean {
    return !this.#isPaused && this.#held.length === 0;
  }

  #release(): void {
    while (!this.#isPaused && this.#held.length > 0) this.#held.shift()!();
  }
}

/** An encrypted connection of Bun. */
interface SecureSocket extends BunSocket {
  /** Null or empty where none was shown. Unlike in node:tls, false asks for the chain. */
  getPeerCertificate(isAbbreviated: boolean): Partial<RawCertificate> | null;
  isSessionReused(): boolean;
}

/** A connection of Bun on which TLS can begin. */
interface UpgradableSocket extends BunSocket {
  /** Goes on with TLS, on the second that it returns. This socket hears of the encrypted bytes. */
  upgradeTLS(options: {
    readonly data: BunSocketEvents;
    readonly isServer: boolean;
    /** What was read already. */
    readonly initialData: Uint8Array;
    readonly tls: SecureOptions & {
      readonly ALPNProtocols?: string;
      readonly minVersion: number;
    };
    readonly socket: Omit<BunSocketHandler, "error"> & {
      /** Called once; `error` is also what is wrong with the other side's certificate. */
      handshake(socket: SecureSocket, isDone: boolean, error: Error | null): void;
      error(socket: BunSocket, error: Error): void;
    };
  }): readonly [BunSocket, SecureSocket];
}
