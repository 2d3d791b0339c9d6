/**
 * Incremental parser for HTTP/1.1 requests (RFC 9112).
 *
 * The parser is strict, to prevent request smuggling. Lines must end with CRLF, headers must not
 * continue on the next line, and a body must have one unambiguous length.
 *
 * No library fits. `http-parser-js` accepts non-numeric lengths and needs Node buffers. The
 * WebAssembly build of `llhttp` is published only inside a 2 MB HTTP client. The input that this
 * parser accepts was compared with `llhttp`.
 *
 * @module
 */
import { FRAME_BYTES_MAX, HTTP_HEADERS_BYTES_MAX } from "../../../../base/limits.ts";
import { splitTarget } from "../exchange.ts";
import { resendsPosts } from "../resending_clients.ts";

const NO_BYTES = new Uint8Array(0);
const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;

/** Includes chunk extensions. */
const CHUNK_LINE_BYTES_MAX = 256;

const REQUEST_LINE = /^([!#$%&'*+.^_`|~\w-]+) ([\x21-\x7e]+) HTTP\/1\.([01])$/;
// deno-lint-ignore no-control-regex -- These are what a value must not hold.
const HEADER = /^([!#$%&'*+.^_`|~\w-]+):([^\x00-\x08\x0a-\x1f\x7f]*)$/;
/** Matches the scheme and host of a request target in the form that clients send to a proxy. */
const ABSOLUTE_TARGET = /^https?:\/\/[^/?#]+/i;
const CHUNK_LINE = /^([\da-f]{1,8})(?:;.*)?$/i;

/** How many header lines of the previous request are remembered, and their maximum length. */
const KNOWN_HEADERS_MAX = 16;
const KNOWN_HEADER_BYTES_MAX = 512;

interface HeaderLine {
  readonly line: string;
  /** In lower case. */
  readonly name: string;
  readonly value: string;
}

const decoder = new TextDecoder();

export interface RequestHead {
  readonly method: string;
  readonly path: string;
  /** Excludes the `?`. */
  readonly query: string;
  /** Names are in lower case. The values of a repeated header are joined with commas. */
  readonly headers: ReadonlyMap<string, string>;
  readonly isHttp10: boolean;
  /** True if another request may follow on this connection. */
  readonly isKeptAlive: boolean;
  readonly expectsContinue: boolean;
}

/** The parser's output for one request: the head, then any body chunks, then "end". */
export type RequestPart = RequestHead | Uint8Array | "end";

/** A request cannot be parsed. The client receives `status`, and the connection closes. */
export class Http1Error extends Error {
  override readonly name = "Http1Error";
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** The part of the request that is expected next. */
type State = "line" | "headers" | "body" | "chunkLine" | "chunk" | "chunkEnd" | "trailers" | "end";

export class RequestReader {
  readonly #headBytesMax: number;
  #bytes: Uint8Array = NO_BYTES;
  /** Holds `#bytes` and spare capacity if the input spans several chunks. Otherwise empty. */
  #joinBuffer: Uint8Array = NO_BYTES;
  #readOffset = 0;
  #state: State = "line";
  #requestLine = { method: "", path: "", query: "", isHttp10: false };
  #headers = new Map<string, string>();
  /** A client repeats most headers in the same order. Comparing them is faster than parsing them. */
  readonly #headerCache: (HeaderLine | undefined)[] = [];
  #headerCount = 0;
  /** Total size of the lines parsed since the start of the request or of the current body chunk. */
  #lineBytes = 0;
  /** Bytes remaining in the body, or in the current chunk of a chunked body. */
  #remainingBytes = 0;
  #bodyBytes = 0;

  constructor(headBytesMax: number = HTTP_HEADERS_BYTES_MAX) {
    this.#headBytesMax = headBytesMax;
  }

  /** True if a request has started to arrive but its headers are incomplete. */
  get isReadingHead(): boolean {
    return this.#state === "headers" || (this.#state === "line" && this.unparsedBytes > 0);
  }

  get unparsedBytes(): number {
    return this.#bytes.length - this.#readOffset;
  }

  /** Drops all input, so that an idle or closed connection does not retain its last chunk. */
  discardInput(): void {
    this.#bytes = NO_BYTES;
    this.#joinBuffer = NO_BYTES;
    this.#readOffset = 0;
  }

  /** Never overwrites earlier input, because `next` returns body chunks as views of it. */
  push(chunk: Uint8Array): void {
    const { unparsedBytes } = this;
    if (unparsedBytes === 0) {
      this.#bytes = chunk;
      this.#joinBuffer = NO_BYTES;
      this.#readOffset = 0;
      return;
    }
    let end = this.#bytes.length;
    if (end + chunk.length > this.#joinBuffer.length) {
      // Doubling avoids copying a long line again for each small chunk.
      this.#joinBuffer = new Uint8Array(2 * unparsedBytes + chunk.length);
      this.#joinBuffer.set(this.#bytes.subarray(this.#readOffset));
      this.#readOffset = 0;
      end = unparsedBytes;
    }
    this.#joinBuffer.set(chunk, end);
    this.#bytes = this.#joinBuffer.subarray(0, end + chunk.length);
  }

  /**
   * Returns the next part of the request, or null if more input is needed.
   *
   * @throws {Http1Error} If the input is not a valid request. The parser cannot be used afterwards.
   */
  next(): RequestPart | null {
    for (;;) {
      if (this.#state === "body" || this.#state === "chunk") return this.#readBody();
      if (this.#state === "end") {
        this.#state = "line";
        this.#lineBytes = 0;
        return "end";
      }
      const line = this.#readLine();
      if (line === null) return null;
      const head = this.#onLine(line);
      if (head !== null) return head;
    }
  }

  /** Returns the request head if this line completes it. */
  #onLine(line: string): RequestHead | null {
    switch (this.#state) {
      case "line":
        // Some clients send an empty line after a body.
        if (line !== "") this.#readRequestLine(line);
        return null;
      case "headers":
        if (line === "") return this.#endHead();
        this.#readHeader(line);
        return null;
      case "chunkLine":
        this.#beginChunk(line);
        return null;
      case "chunkEnd":
        if (line !== "") throw new Http1Error(400, "A body chunk is longer than its declared size");
        this.#state = "chunkLine";
        return null;
      default:
        if (line === "") this.#state = "end";
        // Trailers are validated but otherwise ignored.
        else if (!HEADER.test(line)) throw new Http1Error(400, "Malformed header line");
        return null;
    }
  }

  #readLine(): string | null {
    if (this.unparsedBytes === 0) return null;
    const isOfBody = this.#state === "chunkLine" || this.#state === "chunkEnd";
    const bytesMax = isOfBody ? CHUNK_LINE_BYTES_MAX : this.#headBytesMax;
    const end = this.#bytes.indexOf(LINE_FEED, this.#readOffset);
    const length = (end < 0 ? this.#bytes.length : end + 1) - this.#readOffset;
    if (this.#lineBytes + length > bytesMax) {
      if (isOfBody) throw new Http1Error(400, "The chunk size line is too long");
      if (this.#state === "line") {
        throw new Http1Error(414, `The URL has more than ${bytesMax} bytes`);
      }
      throw new Http1Error(431, `The headers have more than ${bytesMax} bytes`);
    }
    if (end < 0) return null;
    if (length < 2 || this.#bytes[end - 1] !== CARRIAGE_RETURN) {
      throw new Http1Error(400, "A line ends without a carriage return");
    }
    const line = this.#decode(this.#readOffset, end - 1);
    this.#readOffset = end + 1;
    this.#lineBytes += length;
    return line;
  }

  #decode(start: number, end: number): string {
    if (start === end) return "";
    const bytes = this.#bytes;
    const known = this.#headerCache[this.#headerCount]?.line;
    if (known?.length === end - start) {
      let at = start;
      while (at < end && bytes[at]! < 128 && bytes[at] === known.charCodeAt(at - start)) at += 1;
      if (at === end) return known;
    }
    return decoder.decode(bytes.subarray(start, end));
  }

  #readRequestLine(line: string): void {
    const [, method, target, version] = REQUEST_LINE.exec(line) ?? [];
    if (method === undefined) throw new Http1Error(400, "Malformed HTTP/1.1 request line");
    const isPlain = target!.startsWith("/") && !target!.includes("#");
    const [path, query] = splitTarget(
      isPlain ? target! : target!.replace(ABSOLUTE_TARGET, "").replace(/#.*/, ""),
    );
    if (!path.startsWith("/")) {
      throw new Http1Error(400, `The request target "${target}" is not a path`);
    }
    this.#requestLine = { method, path, query, isHttp10: version === "0" };
    this.#headers = new Map();
    this.#headerCount = 0;
    this.#state = "headers";
  }

  #readHeader(line: string): void {
    const position = this.#headerCount++;
    const known = this.#headerCache[position];
    const header = known?.line === line ? known : parseHeader(line);
    if (position < KNOWN_HEADERS_MAX && line.length <= KNOWN_HEADER_BYTES_MAX) {
      this.#headerCache[position] = header;
    }
    const { name, value } = header;
    const earlier = this.#headers.get(name);
    this.#headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  }

  #endHead(): RequestHead {
    const headers = this.#headers;
    const { method, path, query, isHttp10 } = this.#requestLine;
    if (!isHttp10 && !headers.has("host")) {
      throw new Http1Error(400, "The Host header is missing");
    }
    this.#lineBytes = 0;
    this.#bodyBytes = 0;
    this.#beginBody(headers.get("content-length"), headers.get("transfer-encoding"));
    const connection = headers.get("connection")?.toLowerCase().split(/[ \t]*,[ \t]*/) ?? [];
    const wantsKeepAlive = !connection.includes("close") &&
      (!isHttp10 || connection.includes("keep-alive"));
    const isKeptAlive = wantsKeepAlive && !resendsPosts(headers.get("user-agent"));
    const expectsContinue = !isHttp10 && headers.get("expect")?.toLowerCase() === "100-continue" &&
      this.#state !== "end";
    return { method, path, query, headers, isHttp10, isKeptAlive, expectsContinue };
  }

  #beginBody(length: string | undefined, encoding: string | undefined): void {
    if (encoding !== undefined) {
      if (length !== undefined || this.#requestLine.isHttp10) {
        const message = "Transfer-Encoding is not allowed with Content-Length or in HTTP/1.0";
        throw new Http1Error(400, message);
      }
      if (encoding.toLowerCase() !== "chunked") {
        const message = `Unsupported Transfer-Encoding "${encoding}", expected "chunked"`;
        throw new Http1Error(501, message);
      }
      this.#state = "chunkLine";
      return;
    }
    if (length !== undefined && !/^\d+$/.test(length)) {
      throw new Http1Error(400, `Invalid Content-Length "${length}", expected a number`);
    }
    this.#expectBodyBytes(Number(length ?? 0));
    this.#state = this.#remainingBytes === 0 ? "end" : "body";
  }

  #beginChunk(line: string): void {
    const [, length] = CHUNK_LINE.exec(line) ?? [];
    if (length === undefined) throw new Http1Error(400, "A body chunk has no valid size");
    this.#lineBytes = 0;
    this.#expectBodyBytes(parseInt(length, 16));
    this.#state = this.#remainingBytes === 0 ? "trailers" : "chunk";
  }

  #expectBodyBytes(bytes: number): void {
    this.#remainingBytes = bytes;
    this.#bodyBytes += bytes;
    if (this.#bodyBytes <= FRAME_BYTES_MAX) return;
    throw new Http1Error(413, `The body has more than ${FRAME_BYTES_MAX} bytes`);
  }

  #readBody(): Uint8Array | null {
    const count = Math.min(this.#remainingBytes, this.unparsedBytes);
    if (count === 0) return null;
    const bytes = this.#bytes.subarray(this.#readOffset, this.#readOffset + count);
    this.#readOffset += count;
    this.#remainingBytes -= count;
    if (this.#remainingBytes === 0) this.#state = this.#state === "chunk" ? "chunkEnd" : "end";
    return bytes;
  }
}

function parseHeader(line: string): HeaderLine {
  const [, name, value] = HEADER.exec(line) ?? [];
  if (name === undefined) throw new Http1Error(400, "Malformed header line");
  return { line, name: name.toLowerCase(), value: value!.trim() };
}
