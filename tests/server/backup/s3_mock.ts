/** A loopback mock of the S3 calls that backups use, with faults. It ignores signatures. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";

/** A status, a body and additional headers. */
export type Reply = readonly [
  status: number,
  body?: string | Buffer,
  headers?: Readonly<Record<string, string>>,
];

/**
 * Overrides the reply to a request. `kind` is, for example, `PUT partNumber`. With `cut`, the
 * connection closes in the middle of the body.
 */
export type Fault = (
  kind: string,
  request: IncomingMessage,
) => Reply | "silent" | "cut" | undefined;

/** The page size is small to force pagination. */
const PAGE_ITEMS = 2;

export class S3Mock {
  readonly objects = new Map<string, Buffer>();
  readonly uploads = new Map<string, { readonly key: string; readonly parts: Buffer[] }>();
  readonly calls: string[] = [];
  fault: Fault = () => undefined;
  pageItems = PAGE_ITEMS;
  readonly #server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk) => chunks.push(chunk)).on("end", () => {
      const reply = this.#reply(request, Buffer.concat(chunks));
      if (reply === "silent") return;
      if (reply === "cut") {
        response.writeHead(200, { "content-length": "9" });
        return void response.write("x", () => request.socket.destroy());
      }
      const headers = { etag: '"e"', location: "/bucket/elsewhere", ...reply[2] };
      response.writeHead(reply[0], headers).end(reply[1]);
    });
  });

  /** Returns the server's URL. */
  async start(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  #reply(request: IncomingMessage, body: Buffer): Reply | "silent" | "cut" {
    const { method, url, headers } = request;
    const { pathname, searchParams: query } = new URL(url!, "http://127.0.0.1");
    const key = decodeURIComponent(pathname).replace("/bucket/", "");
    const what = ["partNumber", "uploadId", "uploads", "list-type"].find((one) => query.has(one));
    const kind = `${method} ${what ?? "file"}`;
    this.calls.push(kind);
    const fault = this.fault(kind, request);
    if (fault !== undefined) return fault;
    const sum = createHash("sha256").update(body).digest("hex");
    if (headers["x-amz-content-sha256"] !== sum) return [400];
    if (method === "PUT") {
      if (headers["content-length"] !== String(body.length)) return [411];
      // A bucket with Object Lock requires a checksum.
      if (headers["content-md5"] !== createHash("md5").update(body).digest("base64")) return [400];
    }
    const id = query.get("uploadId") ?? String(this.calls.length);
    switch (kind) {
      case "GET list-type":
        return [200, this.#page(query)];
      case "GET uploads": {
        const items = [...this.uploads]
          .map(([id, { key }]) => `<Upload><Key>${escaped(key)}</Key><UploadId>${id}</UploadId>`);
        const list = items.map((item) => `${item}</Upload>`).join("");
        return [200, `<ListMultipartUploadsResult>${list}</ListMultipartUploadsResult>`];
      }
      case "GET file": {
        const [from, to] = headers.range!.match(/\d+/g)!.map(Number);
        return this.objects.has(key)
          ? [206, this.objects.get(key)!.subarray(from, to! + 1)]
          : [404, "<Error><Code>NoSuchKey</Code></Error>"];
      }
      case "POST uploads":
        this.uploads.set(id, { key, parts: [] });
        return [200, `<UploadId>${id}</UploadId>`];
      case "PUT partNumber":
        this.uploads.get(id)!.parts[Number(query.get("partNumber")) - 1] = body;
        return [200];
      case "PUT file":
        this.objects.set(key, body);
        return [200];
      case "POST uploadId":
        this.objects.set(key, Buffer.concat(this.uploads.get(id)!.parts));
        break;
      case "DELETE file":
        this.objects.delete(key);
    }
    this.uploads.delete(id);
    return [200];
  }

  #page(query: URLSearchParams): string {
    const token = query.get("continuation-token");
    // S3Proxy rejects such a request.
    if (token !== null && query.has("start-after")) return "<Error>InvalidArgument</Error>";
    const [from = 0, after = query.get("start-after") ?? ""] = JSON.parse(token ?? "[]");
    const prefix = query.get("prefix")!;
    const isInFolder = (key: string) => query.has("delimiter") && key.includes("/", prefix.length);
    const all = [...this.objects].filter(([key]) => key.startsWith(prefix) && !isInFolder(key))
      .filter(([key]) => key > after);
    const items = all.slice(from, from + this.pageItems).map(([key, { length }]) =>
      `<Contents><Key>${escaped(key)}</Key><Size>${length}</Size></Contents>`
    );
    const next = escaped(JSON.stringify([from + this.pageItems, after]));
    return `<ListBucketResult xmlns="x">${items.join("")}` +
      `<IsTruncated>${from + this.pageItems < all.length}</IsTruncated>` +
      `<NextContinuationToken>${next}</NextContinuationToken></ListBucketResult>`;
  }
}

function escaped(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("'", "&#39;");
}
