import assert from "node:assert/strict";
import * as net from "node:net";
import * as tls from "node:tls";
import { afterEach, beforeEach, describe, it } from "node:test";
import {
  HTTP_CONNECTIONS_MAX,
  HTTP_REQUEST_BYTES_MAX,
  HTTP_REQUEST_MS_MAX,
} from "../../../src/base/limits.ts";
import type { OpenListener } from "../../../src/server/node/port/named_listener.ts";
import { type Page, type PageRequest, servePages } from "../../../src/server/pages/page_server.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { FileError, type ListenOptions, NetworkError } from "../../../src/base/runtime/runtime.ts";
import { Credentials } from "../../../src/wire/security/credentials.ts";
import { DriverClock } from "../../core/driver/driver_world.ts";
import { type CertificateTexts, TestAuthority } from "../../e2e/kit/certificates.ts";
import { ManualStream } from "../gateways/http/manual_stream.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

const HOST = "127.0.0.1";
const ANY_PORT = { host: HOST, port: 0 };

const runtime = await detectRuntime();

const authority = await TestAuthority.create();
const certificate = await authority.issue({ name: "node-1", isForServers: true });

/** Credentials that call `latest` on every read, so that a test can rotate the certificate. */
function credentialsOf(latest: () => CertificateTexts): Credentials {
  const read = (path: string): Promise<Uint8Array> =>
    path === "revoked.txt"
      ? Promise.reject(new FileError("ENOENT", path, "No such file"))
      : Promise.resolve(new TextEncoder().encode(latest()[path as "ca" | "certificate" | "key"]));
  const files = () => Promise.resolve({ read, readDirectory: () => Promise.resolve([]) });
  const source = { caFile: "ca", certificateFile: "certificate", keyFile: "key" };
  return new Credentials(source, { ...runtime, files, holder: "node" });
}

/** Connects and sends `text`. `ended` resolves to all received data when the socket closes. */
function dial(
  port: number,
  text: string,
  secure: tls.ConnectionOptions | null,
): { socket: net.Socket; ended: Promise<string> } {
  const socket = secure === null
    ? net.connect({ host: HOST, port })
    : tls.connect({ ca: certificate.ca, ...secure, host: HOST, port });
  let received = "";
  const ended = new Promise<string>((resolve) => {
    socket.on("error", () => {});
    socket.on("close", () => resolve(received));
  });
  socket.on("data", (chunk) => received += chunk.toString());
  socket.on(secure === null ? "connect" : "secureConnect", () => socket.write(text));
  return { socket, ended };
}

for (const secure of [null, {}]) {
  describe(secure === null ? "servePages" : "servePages with TLS", () => testPages(secure));
}

function testPages(secure: tls.ConnectionOptions | null): void {
  const options = secure === null ? {} : { tls: credentialsOf(() => certificate) };
  let server: OpenListener;
  const paths: string[] = [];
  let asked = (): void => {};

  beforeEach(async () => {
    paths.length = 0;
    server = await servePages(ANY_PORT, {
      ...runtime,
      ...options,
      respond: (path, { query }) => {
        paths.push(path);
        if (path === "/held") return new Promise(() => asked());
        if (path === "/broken") return Promise.reject(new Error("it broke"));
        const body = `page ${path} ${query}ü`;
        const isPolled = path === "/often";
        return Promise.resolve({
          status: 200,
          contentType: "text/plain",
          body,
          isPolled,
        });
      },
    });
  });

  afterEach(() => server.close());

  function fetchRaw(head: string): Promise<string> {
    return dial(server.port, `${head}\r\nHost: localhost\r\nConnection: close\r\n\r\n`, secure)
      .ended;
  }

  it("serves a GET, and passes the path and the query separately", async () => {
    const answer = await fetchRaw("GET /health?verbose=1 HTTP/1.1");
    assert.match(answer, /^HTTP\/1\.1 200 OK\r\n/);
    assert.match(answer, /content-type: text\/plain\r\n/i);
    assert.match(answer, /cache-control: no-store\r\n/i);
    assert.ok(answer.endsWith("page /health verbose=1ü"), answer);
    assert.deepEqual(paths, ["/health"]);
  });

  it("closes without waiting for pending responses", async () => {
    const isAsked = new Promise<void>((resolve) => asked = resolve);
    const answer = fetchRaw("GET /held HTTP/1.1");
    await isAsked;
    await server.close();
    assert.equal(await answer, "");
  });

  it("responds to HEAD with headers only", async () => {
    const answer = await fetchRaw("HEAD /health HTTP/1.1");
    assert.match(answer, /^HTTP\/1\.1 200 OK\r\n/);
    assert.match(answer, /content-length: 15\r\n/i);
    assert.ok(answer.endsWith("\r\n\r\n"), answer);
    assert.deepEqual(paths, ["/health"]);
  });

  it("rejects methods other than GET and HEAD", async () => {
    for (const method of ["POST", "PUT", "DELETE", "OPTIONS"]) {
      const answer = await fetchRaw(`${method} /health HTTP/1.1`);
      assert.match(answer, /^HTTP\/1\.1 405 /, method);
      assert.match(answer, /allow: GET, HEAD\r\n/i);
    }
    assert.deepEqual(paths, []);
  });

  it("keeps the connection open after a frequently polled page", async () => {
    const { socket, ended } = dial(
      server.port,
      "GET /often HTTP/1.1\r\nHost: localhost\r\n\r\n",
      secure,
    );
    await new Promise((resolve) => socket.once("data", resolve));
    socket.write("GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    assert.match(await ended, /page \/often [^]*page \/health /);
  });

  it("evicts an idle keep-alive connection at the connection limit", {
    skip: secure !== null && "the same without TLS",
  }, async () => {
    const held = [];
    for (let i = 0; i < HTTP_CONNECTIONS_MAX; i += 1) {
      const one = dial(server.port, "GET /often HTTP/1.1\r\nHost: localhost\r\n\r\n", secure);
      held.push(one);
      await new Promise((resolve) => one.socket.once("data", resolve));
    }
    assert.match(await fetchRaw("GET /health HTTP/1.1"), /page \/health /);
    assert.match(await held[0]!.ended, /page \/often /);
  });

  it("closes the oldest connection that has sent nothing to make room for a new one when the connection limit is reached", async () => {
    const silent = [];
    for (let i = 0; i < HTTP_CONNECTIONS_MAX; i += 1) {
      const one = dial(server.port, "", null);
      silent.push(one);
      await new Promise((resolve) => one.socket.once("connect", resolve));
    }
    assert.match(await fetchRaw("GET /health HTTP/1.1"), /page \/health /);
    assert.equal(await silent[0]!.ended, "");
  });

  it("returns 500 with the error if a page fails, and keeps serving", async () => {
    assert.match(
      await fetchRaw("GET /broken HTTP/1.1"),
      /^HTTP\/1\.1 500 [^]*Cannot handle the request: it broke\n$/,
    );
    assert.match(await fetchRaw("GET / HTTP/1.1"), /^HTTP\/1\.1 200 /);
  });

  it("rejects an oversized or malformed request and closes the connection", async () => {
    const long = "x".repeat(2 * HTTP_REQUEST_BYTES_MAX);
    const { ended } = dial(server.port, `GET / HTTP/1.1\r\nX: ${long}`, secure);
    assert.match(await ended, /^HTTP\/1\.1 431 /);
    const rubbish = dial(server.port, "\0\0\0\0rubbish\r\n\r\n", secure);
    assert.match(await rubbish.ended, /^HTTP\/1\.1 400 /);
    assert.deepEqual(paths, []);
  });

  it("drops new connections if all slots are busy, and releases all on close", async () => {
    const held: Promise<string>[] = [];
    for (let i = 0; i < HTTP_CONNECTIONS_MAX; i += 1) {
      // Wait for the request to arrive, because the server may evict a connection without one.
      const isAsked = new Promise<void>((resolve) => asked = resolve);
      held.push(fetchRaw("GET /held HTTP/1.1"));
      await isAsked;
    }
    assert.equal(await fetchRaw("GET / HTTP/1.1"), "", "over the limit");
    await server.close();
    for (const answer of held) assert.equal(await answer, "");
    server = await servePages({ host: HOST, port: server.port }, {
      ...runtime,
      respond: () => Promise.reject(new Error("nobody asks")),
    });
  });

  it("fails with the address in the error if the port is in use", async () => {
    const respond = () => Promise.reject(new Error("nobody asks"));
    const taken = { host: HOST, port: server.port };
    const error = await rejectionOf(servePages(taken, { ...runtime, respond }), NetworkError);
    assert.equal(error.code, "EADDRINUSE");
    assert.match(error.message, new RegExp(`Cannot listen on "127.0.0.1:${server.port}"`));
  });
}

describe("servePages with TLS", () => {
  const asked = "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
  let server: OpenListener;
  let latest: CertificateTexts;

  beforeEach(async () => {
    latest = certificate;
    server = await servePages(ANY_PORT, {
      ...runtime,
      tls: credentialsOf(() => latest),
      respond: (_, { certificate }) =>
        Promise.resolve({
          status: 200,
          contentType: "text/plain",
          body: describeHolder(certificate),
        }),
    });
  });

  afterEach(() => server.close());

  async function holderOf(texts: CertificateTexts | null): Promise<string> {
    const own = texts === null ? {} : { cert: texts.certificate, key: texts.key };
    return (await dial(server.port, asked, own).ended).split("\r\n\r\n")[1]!;
  }

  it("passes on the client's name, or the reason why its certificate is not trusted", async () => {
    assert.equal(await holderOf(await authority.issue({ name: "alice" })), "alice");
    assert.equal(await holderOf(null), "the client presented no certificate");
    const expired = await authority.issue({ name: "bob", toDays: -0.5 });
    assert.match(await holderOf(expired), /^the certificate of "bob" expired at /);
    const stranger = await (await TestAuthority.create()).issue({ name: "eve" });
    assert.match(await holderOf(stranger), /^the certificate of "eve" /);
  });

  it("presents the latest certificate to each new connection", async () => {
    const nameShown = async (): Promise<unknown> => {
      const { socket, ended } = dial(server.port, asked, {});
      await new Promise((resolve) => socket.once("secureConnect", resolve));
      const { subject } = (socket as tls.TLSSocket).getPeerCertificate();
      await ended;
      return subject.CN;
    };
    assert.equal(await nameShown(), "node-1");
    latest = await authority.issue({ name: "node-7", isForServers: true });
    assert.equal(await nameShown(), "node-7");
  });

  it("responds to plain HTTP with a message that TLS is required", async () => {
    const answer = await dial(server.port, asked, null).ended;
    assert.match(answer, /^HTTP\/1\.1 400 [^]*requires TLS: use https:/);
  });
});

describe("a connection of servePages", () => {
  const GET = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";

  /** Connects a fake client. Each request stays pending until the test responds to it. */
  async function connect() {
    const [stream, clock] = [new ManualStream(), new DriverClock()];
    const waiting: ((page: Page) => void)[] = [];
    const listen = ({ onConnection }: ListenOptions) => {
      onConnection(stream);
      return Promise.resolve({ port: 1, openFilesMax: null, close: () => Promise.resolve() });
    };
    await servePages(ANY_PORT, {
      network: { listen, connect: () => assert.fail("nobody dials") },
      clock,
      respond: () => new Promise((resolve) => waiting.push(resolve)),
    });
    const send = (text: string): void => stream.receive(new TextEncoder().encode(text));
    const answer = async (): Promise<string> => {
      waiting.shift()!({ status: 200, contentType: "text/plain", body: "page" });
      await clock.runUntilIdle();
      return new TextDecoder().decode(stream.take());
    };
    return { stream, clock, waiting, send, answer };
  }

  it("is closed if no complete request arrives in time", async () => {
    const { stream, clock, send } = await connect();
    await clock.pass(HTTP_REQUEST_MS_MAX - 1);
    send("GET / HTTP/1.1\r\n");
    assert.equal(stream.isClosed, false);
    await clock.pass(1);
    assert.equal(stream.isClosed, true);
  });

  it("stays open during a slow response, and is closed after the idle timeout", async () => {
    const { stream, clock, send, answer } = await connect();
    send(GET);
    await clock.pass(10 * HTTP_REQUEST_MS_MAX);
    assert.match(await answer(), /keep-alive: timeout=5\r\nconnection: keep-alive\r\n\r\npage$/);
    await clock.pass(HTTP_REQUEST_MS_MAX - 1);
    assert.equal(stream.isClosed, false);
    await clock.pass(1);
    assert.equal(stream.isClosed, true);
  });

  it("has its pipelined requests handled one at a time", async () => {
    const { stream, clock, waiting, send, answer } = await connect();
    send(GET.repeat(1_000));
    assert.equal(waiting.length, 1);
    await answer();
    await clock.pass(10 * HTTP_REQUEST_MS_MAX);
    assert.deepEqual([waiting.length, stream.isClosed], [1, false]);
  });

  it("is not idle until its response has been sent", async () => {
    const { stream, clock, send, answer } = await connect();
    send(GET);
    stream.writeBufferedBytes = 1_000;
    await answer();
    await clock.pass(20 * HTTP_REQUEST_MS_MAX);
    assert.equal(stream.isClosed, false);
    stream.writeBufferedBytes = 0;
    await clock.pass(HTTP_REQUEST_MS_MAX);
    assert.equal(stream.isClosed, true);
  });

  it("is closed after the response to a request with a body", async () => {
    const { stream, send, answer } = await connect();
    send(GET.replace("Host", "Content-Length: 100\r\nHost"));
    assert.match(await answer(), /nosniff\r\nconnection: close\r\n\r\npage$/);
    assert.equal(stream.isClosed, true);
  });
});

function describeHolder(certificate: PageRequest["certificate"]): string {
  if (certificate === undefined) return "";
  return "reason" in certificate ? certificate.reason : certificate.commonName;
}
