/**
 * A backup destination under a key prefix in an S3 bucket. Large files use multipart uploads, with
 * only one part in memory at a time.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { RefusedError } from "../../../base/errors.ts";
import { S3_PAGES_MAX, S3_PART_BYTES, S3_PARTS_MAX } from "../../../base/limits.ts";
import { type BackupKeys, NO_KEYS } from "../encryption/backup_keys.ts";
import type {
  ByteRange,
  Destination,
  DestinationIo,
  OpenOptions,
  StoredFile,
  UnfinishedFile,
} from "../destination/destination.ts";
import { type FileContent, inParts } from "../file_content.ts";
import { isMissing } from "../destination/file_head.ts";
import {
  responseText,
  type S3Call,
  S3Client,
  type S3Options,
  xmlElements,
  xmlText,
} from "./s3_client.ts";
import { proxyFix, RANGE_FIX } from "./s3_errors.ts";
import type { S3Response } from "./s3_exchange.ts";

export interface S3IoOptions extends S3Options {
  /** The `s3://` URL. */
  readonly name: string;
  /** Either empty or ends with a slash. */
  readonly prefix: string;
  readonly keys?: BackupKeys;
  /** Lets a test lower `S3_PAGES_MAX`. */
  readonly pagesMax?: number;
}

/** Sends no request until the first file operation. */
export function s3Destination(options: S3IoOptions): Destination {
  const client = new S3Client(options);
  return {
    name: options.name,
    open: (signal, openOptions) => new S3Io(client, { ...options, ...openOptions }, signal),
  };
}

interface S3ListRequest {
  readonly query: Readonly<Record<string, string>>;
  /** Sent only for the first page. Some stores reject it beside the marker of a later page. */
  readonly start?: Readonly<Record<string, string>>;
  /** The XML elements that enclose a page (`rootElement`) and each entry (`itemElement`). */
  readonly rootElement: string;
  readonly itemElement: string;
  /** Maps each query parameter for the next page to the XML element that contains its value. */
  readonly nextPageMarkers: Readonly<Record<string, string>>;
}

class S3Io implements DestinationIo {
  readonly keys: BackupKeys;
  readonly #client: S3Client;
  readonly #options: S3IoOptions & OpenOptions;
  readonly #signal: AbortSignal;
  readonly #pagesMax: number;

  constructor(client: S3Client, options: S3IoOptions & OpenOptions, signal: AbortSignal) {
    this.keys = options.keys ?? NO_KEYS;
    this.#client = client;
    this.#options = options;
    this.#signal = signal;
    this.#pagesMax = options.pagesMax ?? S3_PAGES_MAX;
  }

  async list(prefix: string, after?: string): Promise<StoredFile[]> {
    const items = await this.#listAllItems(this.#objectListing(prefix, after));
    return items.map((item) => ({
      name: this.#fileNameOfItem(item),
      bytes: +xmlText(item, "Size"),
    }));
  }

  /**
   * A sorted listing can have any length. Some servers list in no order, or repeat a page. The rest
   * of such a listing is sorted in memory, within the limit on pages.
   */
  async *listFolder(folder: string, after: string): AsyncGenerator<string[], void> {
    const request = this.#objectListing(folder, after);
    const unsortedPages: string[][] = [];
    let lastName = "";
    let emptyPages = 0;
    for await (const items of this.#listPages(request)) {
      const names = items.map((item) => copyText(this.#fileNameOfItem(item)));
      const isAscending = names.every((name, at) => name > (names[at - 1] ?? lastName));
      if (names.length === 0) emptyPages += 1;
      else if (isAscending && unsortedPages.length === 0) yield names;
      else unsortedPages.push(names);
      if (emptyPages + unsortedPages.length > this.#pagesMax) {
        throw this.#invalidResponse("listing");
      }
      lastName = names.at(-1) ?? lastName;
    }
    if (unsortedPages.length > 0) yield unsortedPages.flat().sort((a, b) => a < b ? -1 : 1);
  }

  async listUnfinished(prefix: string): Promise<UnfinishedFile[]> {
    const items = await this.#listAllItems({
      query: { uploads: "", prefix: this.#options.prefix + prefix },
      rootElement: "ListMultipartUploadsResult",
      itemElement: "Upload",
      nextPageMarkers: { "key-marker": "NextKeyMarker", "upload-id-marker": "NextUploadIdMarker" },
    });
    return items.map((item) => {
      const name = this.#fileNameOfItem(item);
      return { name, discard: () => this.#delete(name, { uploadId: xmlText(item, "UploadId") }) };
    });
  }

  async write(name: string, content: FileContent): Promise<void> {
    const partBytes = Math.max(S3_PART_BYTES, Math.ceil(content.totalBytes / S3_PARTS_MAX));
    const parts = inParts(content, partBytes);
    if (content.totalBytes <= partBytes) {
      for await (const body of parts) await this.#call(name, { method: "PUT", body });
      return;
    }
    const begun = await this.#call(name, { method: "POST", query: { uploads: "" } });
    const uploadId = xmlText(responseText(begun), "UploadId");
    if (uploadId === "") throw this.#invalidResponse("multipart upload response");
    try {
      const listed: string[] = [];
      for await (const body of parts) {
        const partNumber = String(listed.length + 1);
        const query = { partNumber, uploadId };
        const { headers } = await this.#call(name, { method: "PUT", query, body });
        const etag = headers.get("etag") ?? "";
        listed.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${etag}</ETag></Part>`);
      }
      const list = `<CompleteMultipartUpload>${listed.join("")}</CompleteMultipartUpload>`;
      const body = new TextEncoder().encode(list);
      await this.#call(name, { method: "POST", query: { uploadId }, body }).catch(async (error) => {
        // If an earlier attempt succeeded but its response was lost, the retry fails with "not
        // found".
        const files = isMissing(error) ? await this.list(name) : [];
        if (!files.some((one) => one.name === name && one.bytes === content.totalBytes)) {
          throw error;
        }
      });
    } catch (error) {
      // Abort the upload, because its parts are billed but do not appear in object listings. If
      // this fails, the cleanup after a later backup removes them.
      const key = this.#options.prefix + name;
      await this.#client.call({ method: "DELETE", key, query: { uploadId }, signal: null })
        .catch(() => {});
      throw error;
    }
  }

  async read(
    name: string,
    { offset, bytes }: ByteRange,
    cancel?: AbortSignal,
  ): Promise<Uint8Array> {
    // With its own signal, each concurrent read adds no listener to a shared one. Node warns of a
    // leak if a signal has more than ten.
    const signal = cancel === undefined ? this.#signal : AbortSignal.any([this.#signal, cancel]);
    const chunks: Uint8Array[] = [];
    const end = offset + bytes;
    // The server may return less than the requested range.
    for (let at = offset; at < end;) {
      const range = { offset: at, bytes: end - at };
      const confirmMissing = (): Promise<boolean> => this.#isUnlisted(name, signal);
      const response = await this.#call(name, { method: "GET", range, confirmMissing }, signal);
      const { start, fileBytes } = parseContentRange(response, at);
      const chunk = response.body.subarray(at - start, end - start);
      const hasMore = fileBytes !== null && at + chunk.length < fileBytes;
      if (start > at || (hasMore && chunk.length === 0)) {
        throw new RefusedError(
          `Cannot read ${this.#options.name}/${name}: the response does not contain the bytes at ` +
            `offset ${at}`,
          [],
          { fix: [RANGE_FIX] },
        );
      }
      chunks.push(chunk);
      at += chunk.length;
      if (!hasMore) break;
    }
    return chunks.length === 1 ? chunks[0]! : joinBytes(chunks);
  }

  remove(name: string): Promise<void> {
    return this.#delete(name, {});
  }

  async #delete(name: string, query: Readonly<Record<string, string>>): Promise<void> {
    await this.#call(name, { method: "DELETE", query }).catch((error) => {
      if (!isMissing(error)) throw error;
    });
  }

  /** True if a listing succeeds and lacks the file. It does not wait for the end of an outage. */
  #isUnlisted(name: string, signal: AbortSignal): Promise<boolean> {
    const io = new S3Io(this.#client, { ...this.#options, failsFast: true }, signal);
    return io.list(name).then((files) => files.every((one) => one.name !== name), () => false);
  }

  #call(
    name: string,
    call: Omit<S3Call, "key" | "signal">,
    signal: AbortSignal = this.#signal,
  ): ReturnType<S3Client["call"]> {
    return this.#client.call({ ...call, key: this.#options.prefix + name, signal }, this.#options);
  }

  #fileNameOfItem(item: string): string {
    return xmlText(item, "Key").slice(this.#options.prefix.length);
  }

  #objectListing(prefix: string, after?: string): S3ListRequest {
    const start = after === undefined ? {} : { "start-after": this.#options.prefix + after };
    return {
      query: { "list-type": "2", prefix: this.#options.prefix + prefix, delimiter: "/" },
      start,
      rootElement: "ListBucketResult",
      itemElement: "Contents",
      nextPageMarkers: { "continuation-token": "NextContinuationToken" },
    };
  }

  async #listAllItems(request: S3ListRequest): Promise<string[]> {
    const pages: string[][] = [];
    for await (const items of this.#listPages(request)) {
      if (pages.push(items) > this.#pagesMax) throw this.#invalidResponse("listing");
    }
    return pages.flat();
  }

  async *#listPages(
    { query, start = {}, rootElement, itemElement, nextPageMarkers }: S3ListRequest,
  ): AsyncGenerator<string[], void> {
    let from = start;
    while (true) {
      const call = { method: "GET", key: "", query: { ...query, ...from } } as const;
      const response = await this.#client.call({ ...call, signal: this.#signal }, this.#options);
      // A response from a non-S3 server must not count as an empty listing, because a node would
      // then bootstrap an empty cluster.
      const [xml] = xmlElements(responseText(response), rootElement);
      if (xml === undefined) break;
      yield xmlElements(xml, itemElement);
      if (xmlText(xml, "IsTruncated") !== "true") return;
      from = Object.fromEntries(
        Object.entries(nextPageMarkers).map(([key, tag]) => [key, xmlText(xml, tag)]),
      );
      if (Object.values(from).every((value) => value === "")) break;
    }
    throw this.#invalidResponse("listing");
  }

  #invalidResponse(what: string): RefusedError {
    return new RefusedError(
      `Cannot use ${this.#options.name}: the server did not return a valid S3 ${what}`,
      [],
      {
        fix: [
          ...this.#options.proxy === null ? [] : [proxyFix(this.#options.proxy)],
          "check --s3-endpoint: it must be the address of the S3 API, not of a web console",
        ],
      },
    );
  }
}

/** A substring would keep the whole response in memory. */
function copyText(text: string): string {
  return JSON.parse(JSON.stringify(text));
}

/**
 * Content-Range takes precedence over the status, because some servers send a partial response with
 * status 200.
 */
function parseContentRange(
  { status, headers, body }: S3Response,
  requestedOffset: number,
): { readonly start: number; readonly fileBytes: number | null } {
  const range = /^bytes[ =](\d+)-\d+(?:\/(\d+))?/i.exec(headers.get("content-range") ?? "");
  if (range === null) return { start: status === 206 ? requestedOffset : 0, fileBytes: null };
  const fileBytes = range[2] === undefined ? null : Number(range[2]);
  return { start: body.length === fileBytes ? 0 : Number(range[1]), fileBytes };
}
