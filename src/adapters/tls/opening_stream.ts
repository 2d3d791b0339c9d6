/**
 * The stream for a connection that a TLS listener has just accepted. It exists before the
 * handshake, so that connection limits and timeouts also apply to a stalled handshake.
 *
 * A rejected peer is sent the reason in the application protocol, because a TLS alert cannot carry
 * a detailed reason and a plaintext peer cannot read one. If the protocol can send a reason only as
 * a response, `hearsRefused` passes the peer's request to the handler.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { TLS_ONLY } from "../../base/advice/wire_advice.ts";
import type { ReasonCode } from "../../base/reason_codes.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  type ListenOptions,
  NetworkError,
  type PeerCertificate,
} from "../../base/runtime/runtime.ts";
import type { TlsFailure } from "./tls_reasons.ts";
import { LINGER_MS } from "../tcp/linger.ts";

export const TLS_REQUIRED: TlsFailure = {
  code: "ETLSPLAIN",
  reason: TLS_ONLY,
  reasonCode: "tls_required",
};

export class OpeningStream implements ByteStream {
  readonly remoteAddress: string;
  readonly #options: ListenOptions;
  readonly #destroy: () => void;
  #handler: ByteStreamHandler | null = null;
  /** Null until the connection has been accepted or rejected. */
  #stream: ByteStream | null = null;
  /** The chunks written before the underlying stream existed. */
  #bufferedWrites: Uint8Array[] = [];
  #isPaused = false;
  #isPaced = false;
  /** True if `close` or `destroy` was called before the underlying stream existed. */
  #isClosing = false;
  #lingerTimer: ReturnType<typeof setTimeout> | null = null;
  hasTlsStarted = false;
  refusal: string | null = null;
  refusalCode: ReasonCode | undefined;

  /** `destroy` must close the raw socket, and its owner must then call {@linkcode onSocketClosed}. */
  constructor(remoteAddress: string, options: ListenOptions, destroy: () => void) {
    this.remoteAddress = remoteAddress;
    this.#options = options;
    this.#destroy = destroy;
  }

  get certificate(): PeerCertificate | null {
    return this.#stream?.certificate ?? null;
  }

  get writeBufferedBytes(): number {
    const early = this.#bufferedWrites.reduce((sum, { length }) => sum + length, 0);
    return this.#stream?.writeBufferedBytes ?? early;
  }

  get heldTurnCount(): number {
    return this.#stream?.heldTurnCount ?? 0;
  }

  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
  }

  write(bytes: Uint8Array): boolean {
    if (this.#stream !== null) return this.#stream.write(bytes);
    if (this.#isClosing || bytes.length === 0) return true;
    this.#bufferedWrites.push(bytes);
    return false;
  }

  pause(): void {
    this.#isPaused = true;
    this.#stream?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#stream?.resume();
  }

  setPaced(isPaced: boolean): void {
    this.#isPaced = isPaced;
    this.#stream?.setPaced?.(isPaced);
  }

  close(): void {
    if (this.#stream !== null) return this.#stream.close();
    this.#isClosing = true;
    this.#lingerTimer ??= setTimeout(() => this.#destroy(), LINGER_MS);
  }

  destroy(): void {
    if (this.#stream !== null) return this.#stream.destroy();
    this.#isClosing = true;
    this.#destroy();
  }

  /** Accepts the connection, and delegates to `stream` from now on. */
  attach(stream: ByteStream): void {
    this.#attachStream(stream, this.#handler!);
    for (const bytes of this.#bufferedWrites) stream.write(bytes);
    this.#bufferedWrites = [];
    if (this.#isClosing) stream.close();
  }

  /**
   * Sends the reason to the peer, closes `stream`, and reports the error to the handler. With
   * `hearsRefused`, it only records the reason.
   */
  refuse(stream: ByteStream, { code, reason, reasonCode }: TlsFailure, first?: Uint8Array): void {
    if (this.#options.hearsRefused === true) {
      this.refusal = reason;
      this.refusalCode = reasonCode;
      return this.attach(stream);
    }
    const error = new NetworkError(code, reason, { reasonCode });
    this.#attachStream(stream, { data: () => {}, closed: () => this.#reportClosed(error) });
    const { refusal } = this.#options;
    if (refusal !== undefined) stream.write(refusal(reason, reasonCode, first));
    stream.close();
  }

  /**
   * Called after the raw socket has closed. An underlying stream would notify the handler itself.
   */
  onSocketClosed(error: NetworkError | null): void {
    if (this.#stream === null) this.#reportClosed(error);
  }

  #attachStream(stream: ByteStream, handler: ByteStreamHandler): void {
    this.#stopLingerTimer();
    this.#stream = stream;
    stream.start(handler);
    stream.setPaced?.(this.#isPaced);
    if (this.#isPaused) stream.pause();
    else stream.resume();
  }

  #reportClosed(error: NetworkError | null): void {
    this.#stopLingerTimer();
    const handler = this.#handler;
    this.#handler = null;
    handler?.closed(this.#isClosing ? null : error);
  }

  #stopLingerTimer(): void {
    if (this.#lingerTimer !== null) clearTimeout(this.#lingerTimer);
  }
}
