/**
 * A connection that a listener with TLS has accepted, from its first moment. What it is shows with
 * the first byte that comes, and who is there with the end of the handshake. Until then it takes
 * part in whatever counts and ends connections: one that hangs costs no more than a plain one.
 *
 * A side that is refused is told why in the protocol of the program, as that is the only one that
 * it is sure to read: neither a plain program nor an alert of TLS knows the reason. Where a reason
 * can only be an answer, the program hears the question.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { TLS_ONLY } from "../../advice.ts";
import type { ReasonCode } from "../../reason_codes.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  type ListenOptions,
  NetworkError,
  type PeerCertificate,
} from "../runtime.ts";
import type { TlsFailure } from "./tls_reasons.ts";
import { LINGER_MS } from "./socket_stream.ts";

/** Why a listener with TLS refuses those who speak something else. */
export const SPEAKS_NO_TLS: TlsFailure = {
  code: "ETLSPLAIN",
  reason: TLS_ONLY,
  reasonCode: "tls_required",
};

export class OpeningStream implements ByteStream {
  readonly remoteAddress: string;
  readonly #options: ListenOptions;
  readonly #destroy: () => void;
  #handler: ByteStreamHandler | null = null;
  /** What it has become. */
  #stream: ByteStream | null = null;
  /** What was written before that. */
  #early: Uint8Array[] = [];
  #isPaused = false;
  /** Whether the program has ended it before that. */
  #isClosing = false;
  #lingerTimer: ReturnType<typeof setTimeout> | null = null;
  /** See {@linkcode ByteStream}. */
  refusal: string | null = null;
  /** See {@linkcode ByteStream}. */
  refusalCode: ReasonCode | undefined;

  /** Stands for a socket that `destroy` ends, whose end is told by {@linkcode lost}. */
  constructor(remoteAddress: string, options: ListenOptions, destroy: () => void) {
    this.remoteAddress = remoteAddress;
    this.#options = options;
    this.#destroy = destroy;
  }

  /** Who the other side is. */
  get certificate(): PeerCertificate | null {
    return this.#stream?.certificate ?? null;
  }

  /** Bytes that the operating system has not taken yet. */
  get writeBufferedBytes(): number {
    const early = this.#early.reduce((sum, { length }) => sum + length, 0);
    return this.#stream?.writeBufferedBytes ?? early;
  }

  /** Starts delivery, once it is known who is there. */
  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
  }

  /** Sends bytes, once it is known who is there. */
  write(bytes: Uint8Array): boolean {
    if (this.#stream !== null) return this.#stream.write(bytes);
    if (this.#isClosing || bytes.length === 0) return true;
    this.#early.push(bytes);
    return false;
  }

  /** Stops reading. */
  pause(): void {
    this.#isPaused = true;
    this.#stream?.pause();
  }

  /** Reads again. */
  resume(): void {
    this.#isPaused = false;
    this.#stream?.resume();
  }

  /** Sends what was written, then closes. */
  close(): void {
    if (this.#stream !== null) return this.#stream.close();
    this.#isClosing = true;
    this.#lingerTimer ??= setTimeout(() => this.#destroy(), LINGER_MS);
  }

  /** Closes at once. */
  destroy(): void {
    if (this.#stream !== null) return this.#stream.destroy();
    this.#isClosing = true;
    this.#destroy();
  }

  /** It is what `stream` is, and whoever is there may come in. */
  become(stream: ByteStream): void {
    this.#settle(stream, this.#handler!);
    for (const bytes of this.#early) stream.write(bytes);
    this.#early = [];
    if (this.#isClosing) stream.close();
  }

  /** Whoever is there on `stream` may not come in; hears why, as the program does. */
  refuse(stream: ByteStream, { code, reason, reasonCode }: TlsFailure): void {
    if (this.#options.hearsRefused === true) {
      this.refusal = reason;
      this.refusalCode = reasonCode;
      return this.become(stream);
    }
    const error = new NetworkError(code, reason, { reasonCode });
    this.#settle(stream, { data: () => {}, closed: () => this.#end(error) });
    const { refusal } = this.#options;
    if (refusal !== undefined) stream.write(refusal(reason, reasonCode));
    stream.close();
  }

  /** The socket has ended. That is told here unless a stream on it tells it. */
  lost(error: NetworkError | null): void {
    if (this.#stream === null) this.#end(error);
  }

  #settle(stream: ByteStream, handler: ByteStreamHandler): void {
    this.#stopTimer();
    this.#stream = stream;
    stream.start(handler);
    if (this.#isPaused) stream.pause();
    else stream.resume();
  }

  #end(error: NetworkError | null): void {
    this.#stopTimer();
    const handler = this.#handler;
    this.#handler = null;
    handler?.closed(this.#isClosing ? null : error);
  }

  #stopTimer(): void {
    if (this.#lingerTimer !== null) clearTimeout(this.#lingerTimer);
  }
}
