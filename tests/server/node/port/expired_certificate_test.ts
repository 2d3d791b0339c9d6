/** Tests expired and revoked certificates on every port of a node, with the runtime's real TLS. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFile } from "node:child_process";
import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { connect, type TLSSocket } from "node:tls";
import { promisify } from "node:util";
import { Raft, RaftPort } from "../../../../mod.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { HANDSHAKE_TIMEOUT_MS, HTTP_REQUEST_MS_MAX } from "../../../../src/base/limits.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import { servePages } from "../../../../src/server/pages/page_server.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import type { TimerHandle } from "../../../../src/base/runtime/runtime.ts";
import { SystemClock } from "../../../../src/adapters/system_clock.ts";
import { Credentials } from "../../../../src/wire/security/credentials.ts";
import { helloOfClient } from "../../../../src/wire/connection/dial.ts";
import { encodeHandshake } from "../../../../src/wire/messages/hello_codec.ts";
import { type CertificateTexts, TestAuthority } from "../../../e2e/kit/certificates.ts";
import { blockOf, bytesOf, frameOf } from "../../gateways/http/http2_peer.ts";

const DAY_MS = 86_400_000;
const HOST = "127.0.0.1";
/** Matches the response of each port to an accepted client. */
const WELCOME = "welcome|etcdcluster|openapi";
const ANSWER = `${WELCOME}|the certificate of [ -~]*`;

/** The shortest time after which a port closes a connection that has not sent its request. */
const TIMEOUT_MS = Math.min(HANDSHAKE_TIMEOUT_MS, HTTP_REQUEST_MS_MAX);

/**
 * A real clock for short timers. Timers of a day or more fire only when the test calls `skip`.
 * Connection timeouts never fire, because dozens of concurrent handshakes can exceed them on a busy
 * machine.
 */
class SkippingClock extends SystemClock {
  readonly #long = new Set<{ callback: () => void; delayMs: number }>();

  override setTimer(callback: () => void, delayMs: number): TimerHandle {
    if (delayMs < TIMEOUT_MS) return super.setTimer(callback, delayMs);
    const timer = { callback, delayMs };
    this.#long.add(timer);
    return timer;
  }

  override clearTimer(timer: TimerHandle): void {
    if (!this.#long.delete(timer as never)) super.clearTimer(timer);
  }

  skip(days: number): void {
    for (const timer of [...this.#long].sort((a, b) => a.delayMs - b.delayMs)) {
      const isDue = DAY_MS <= timer.delayMs && timer.delayMs <= days * DAY_MS;
      if (isDue && this.#long.delete(timer)) timer.callback();
    }
  }
}

/** A port and the first request to send to it. */
interface Target {
  readonly port: number;
  readonly question: Uint8Array;
}

const ours = await TestAuthority.create();
const own = await ours.issue({ name: "node-1", isForServers: true });
const HELLO = encodeHandshake({
  type: "hello",
  hello: helloOfClient({ clusterId: "", clusterName: "welcome" }),
});
const GET = bytesOf("GET /version HTTP/1.1\r\nHost: a\r\n\r\n");
const GET_API = bytesOf("GET /v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n");
const GET_2 = joinBytes([
  PREFACE,
  frameOf(FrameType.settings, 0),
  frameOf(
    FrameType.headers,
    1,
    blockOf([[":method", "GET"], [":scheme", "https"], [":path", "/version"]]),
    Flag.endHeaders | Flag.endStream,
  ),
]);

/** Opens every kind of port. Each trusts the node's own CA and `authorities`. */
async function openPorts(authorities: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), "raft-expired-"));
  const write = (others: readonly string[]): void => {
    const ca = [own.ca, ...others].join("\n");
    const files = { "ca.crt": ca, "node.crt": own.certificate, "node.key": own.key };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  };
  write(authorities);
  const clock = new SkippingClock();
  const { name, version, network, files, random } = await detectRuntime();
  const runtime = { name, version, network, files, random, clock };
  const shared = { runtime, nodeId: 1, listen: `${HOST}:0`, tls: { directory } };
  const formation = { kind: "bootstrap" } as const;
  const cluster = { clusterName: "welcome", formation, segmentBytes: 64 * 1024 };
  const etcd = { host: HOST, port: 0 };
  const gateways = { etcd, api: etcd };
  const node = await Raft.start({
    ...shared,
    ...cluster,
    dataPath: join(directory, "1"),
    ...gateways,
  });
  const port = await RaftPort.open(shared);
  const group = await Raft.start({ port, ...cluster, dataPath: join(directory, "2") });
  let pagesAsked = (): Promise<void> => Promise.resolve();
  const pagesTls = new Credentials({ directory }, { ...runtime, holder: "node" });
  const reload = (): Promise<unknown> =>
    Promise.all([node.renewCertificate(), group.renewCertificate(), pagesTls.reload()]);
  const pages = await servePages({ host: HOST, port: 0 }, {
    ...runtime,
    tls: pagesTls,
    respond: async (_, { certificate }) => {
      await pagesAsked();
      const body = "reason" in certificate! ? certificate.reason : "welcome";
      return { status: 200, contentType: "text/plain", body, isPolled: true };
    },
  });
  await Promise.all([node, group].map((one) => one.ready("leader", { timeoutMs: 30_000 })));
  const portOf = (address: string | null): number => Number(address!.split(":")[1]);
  return {
    clock,
    targets: [
      { port: portOf(node.address), question: HELLO },
      { port: portOf(port.address), question: HELLO },
      { port: portOf(node.etcdAddress), question: GET },
      { port: portOf(node.etcdAddress), question: GET_2 },
      { port: portOf(node.apiAddress), question: GET_API },
      { port: pages.port, question: GET },
    ],
    holdPages: (asked: () => Promise<void>): void => void (pagesAsked = asked),
    trust: async (others: readonly string[]): Promise<void> => {
      write(others);
      await reload();
    },
    revoke: async (ids: readonly string[]): Promise<void> => {
      writeFileSync(join(directory, "revoked.txt"), [...ids, "end"].join("\n"));
      await reload();
    },
    [Symbol.asyncDispose]: async (): Promise<void> => {
      await Promise.all([node.stop(), port.stop(), pages.close()]);
      rmSync(directory, { recursive: true });
    },
  };
}

/**
 * Sends a request to each port and prints the responses. This script runs on Node, because a Deno
 * client does not resume TLS sessions.
 */
const CLIENT_SCRIPT = `
  const { visits, answer } = JSON.parse(process.argv[1]);
  Promise.all(visits.map(({ question, session, ...options }) => new Promise((resolve, reject) => {
    const socket = require("node:tls").connect(
      { ...options, session: session && Buffer.from(session, "base64") },
      () => socket.write(Buffer.from(question, "base64")),
    );
    let heard = "";
    socket.on("error", reject).on("session", (given) => session = given.toString("base64"));
    socket.on("data", (chunk) => RegExp(answer).test(heard += chunk) && socket.destroy());
    socket.on("close", () => resolve({ heard: RegExp(answer).exec(heard)?.[0], session }));
  }))).then((all) => console.log(JSON.stringify(all)));
`;

/** A client that resumes its last TLS session on each port, if it has one. */
interface TlsUser {
  readonly texts: CertificateTexts;
  sessions?: readonly (string | undefined)[];
}

/** Connects each client to every port, and checks that all responses match its pattern. */
async function probe(
  targets: readonly Target[],
  wanted: readonly (readonly [TlsUser, RegExp])[],
): Promise<void> {
  const visits = wanted.flatMap(([{ texts: { certificate: cert, key }, sessions }]) =>
    targets.map(({ port, question }, at) => ({
      host: HOST,
      port,
      ca: own.ca,
      cert,
      key,
      session: sessions?.[at],
      question: Buffer.from(question).toString("base64"),
    }))
  );
  const input = JSON.stringify({ visits, answer: ANSWER });
  const { stdout } = await promisify(execFile)("node", ["-e", CLIENT_SCRIPT, input]);
  const all: { heard: string; session?: string }[] = JSON.parse(stdout);
  for (const [visitor, words] of wanted) {
    const answers = all.splice(0, targets.length);
    for (const [at, { heard }] of answers.entries()) assert.match(`${at}: ${heard}`, words);
    visitor.sessions = answers.map(({ session }) => session);
  }
}

/** Runs `act` while the clock for certificate validation is `days` ahead. */
async function later(days: number, act: () => Promise<void>): Promise<void> {
  const { now } = Date;
  Date.now = () => now() + days * DAY_MS;
  try {
    await act();
  } finally {
    Date.now = now;
  }
}

const brief = await TestAuthority.create({ name: "brief", toDays: 30 });
/** Each chain expires in 30 days: at the leaf, the intermediate and the root, respectively. */
const expiring = [
  await ours.issue({ name: "alice", toDays: 30 }),
  await (await ours.intermediate(30)).issue({ name: "bob" }),
  await brief.issue({ name: "carol" }),
];
const ACCEPTED = RegExp(WELCOME);

interface OpenSocket {
  readonly socket: TLSSocket;
  readonly closed: Promise<unknown>;
}

/** Resolves after the port has accepted the client. */
function openSocket(
  { port, question }: Target,
  { certificate: cert, key }: CertificateTexts,
): Promise<OpenSocket> {
  const socket = connect({ host: HOST, port, ca: own.ca, cert, key });
  const closed = new Promise((resolve) => socket.on("error", () => {}).on("close", resolve));
  let heard = "";
  return new Promise((resolve, reject) => {
    socket.on("secureConnect", () => socket.write(question));
    socket.on("data", (chunk) => ACCEPTED.test(heard += chunk) && resolve({ socket, closed }));
    void closed.then(() => reject(new Error(`Port ${port} closed the connection: ${heard}`)));
  });
}

describe("every port of a node", () => {
  it("checks the dates and issuer of a chain on new and resumed connections", async () => {
    const former = await TestAuthority.create({ name: "former" });
    const removed: TlsUser = { texts: await former.issue({ name: "dave" }) };
    const unfit: TlsUser = { texts: await (await TestAuthority.create()).issue({ name: "eve" }) };
    // This certificate has the right CA, but fails a check that only the runtime performs.
    const misused: TlsUser = { texts: await ours.issue({ name: "gus", isForClients: false }) };
    const stays: TlsUser = { texts: await ours.issue({ name: "fred" }) };
    const visitors = expiring.map((texts): TlsUser => ({ texts }));
    await using world = await openPorts([brief.ca, removed.texts.ca]);
    const foreign = /none of the trusted authorities/;
    const welcome = [...visitors, removed, stays].map((one) => [one, ACCEPTED] as const);
    await probe(world.targets, [...welcome, [unfit, foreign], [misused, /lacks clientAuth/]]);
    await world.trust([brief.ca]);
    await probe(world.targets, [
      [removed, foreign],
      [unfit, foreign],
      [misused, /lacks clientAuth/],
      [
        stays,
        ACCEPTED,
      ],
    ]);
    const fresh = expiring.map((texts): TlsUser => ({ texts }));
    const refused = [...visitors, ...fresh].map((one) => [one, /expired/] as const);
    await later(31, () => probe(world.targets, [...refused, [stays, ACCEPTED]]));
    // The old certificate of a renewed CA may stay in the trust list.
    const renewed = await TestAuthority.create({ name: "brief", renews: brief });
    await world.trust([brief.ca, renewed.ca]);
    await later(31, () => probe(world.targets, [[visitors[2]!, ACCEPTED]]));
  });

  it("closes a connection as soon as any certificate in its chain expires", async () => {
    await using world = await openPorts([brief.ca]);
    let release = (): void => {};
    const released = new Promise<void>((resolve) => release = resolve);
    const open = async ({ port, question }: Target, texts: CertificateTexts) => {
      const { certificate: cert, key } = texts;
      const socket = connect({ host: HOST, port, ca: own.ca, cert, key });
      let heard = "";
      const closed = once(socket, "close").then(() => heard);
      await new Promise<void>((resolve) => {
        socket.on("secureConnect", () => socket.write(question));
        socket.on("data", (chunk) => ACCEPTED.test(heard += chunk) && resolve());
        // Hold the HTTP response, so that it is in flight when the certificate expires.
        if (port !== world.targets.at(-1)!.port) return;
        world.holdPages(() => (resolve(), released));
      });
      return { closed };
    };
    const connections = [];
    for (const texts of expiring) {
      for (const target of world.targets) connections.push(await open(target, texts));
    }
    world.clock.skip(30);
    release();
    const heard = await Promise.all(connections.map(({ closed }) => closed));
    const told = [
      /expired at/,
      /expired at/,
      ACCEPTED,
      /expired at/,
      ACCEPTED,
      /connection: close[^]*welcome/,
    ];
    for (const [at, text] of heard.entries()) assert.match(text, told[at % told.length]!);
  });

  it("ends the connections and TLS sessions of a revoked certificate or a removed CA", async () => {
    const [former, above] = [
      await TestAuthority.create({ name: "former" }),
      await ours.intermediate(30),
    ];
    const middle = await former.intermediate(30, { name: "middle" });
    const userOf = async (signer: TestAuthority): Promise<TlsUser> => ({
      texts: await signer.issue({ name: "alice" }),
    });
    const [byKey, bySerial, stays] = [await userOf(above), await userOf(ours), await userOf(above)];
    const removed = [await userOf(former), await userOf(middle)];
    await using world = await openPorts([former.ca, middle.ca]);
    const users = [byKey, bySerial, stays, ...removed];
    await probe(world.targets, users.map((one) => [one, ACCEPTED]));
    const sockets = new Map<TlsUser, OpenSocket[]>();
    for (const user of users) {
      sockets.set(user, await Promise.all(world.targets.map((one) => openSocket(one, user.texts))));
    }
    const closing = (...some: TlsUser[]) =>
      Promise.all(some.flatMap((user) => sockets.get(user)!.map(({ closed }) => closed)));

    const { publicKey } = new X509Certificate(byKey.texts.certificate);
    const spki = publicKey.export({ type: "spki", format: "der" });
    const serial = new X509Certificate(bySerial.texts.certificate).serialNumber.padStart(32, "0");
    await world.revoke([`key:${createHash("sha256").update(spki).digest("hex")}`, serial]);
    await closing(byKey, bySerial);
    await probe(world.targets, [[byKey, /revoked/], [bySerial, /revoked/], [stays, ACCEPTED]]);

    await world.trust([]);
    await closing(...removed);
    await probe(world.targets, removed.map((one) => [one, /none of the trusted authorities/]));
    // A reload does not check the dates of open connections.
    await later(31, () => world.revoke([]));
    await probe(world.targets, [[stays, ACCEPTED]]);
    assert.deepEqual(
      sockets.get(stays)!.filter(({ socket }) => socket.readableEnded || socket.destroyed),
      [],
    );
    for (const { socket } of sockets.get(stays)!) socket.destroy();
  });
});
