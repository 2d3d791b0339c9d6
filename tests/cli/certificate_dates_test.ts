import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type CertificateFacts, NetworkError } from "../../src/base/runtime/runtime.ts";
import { LineWorld } from "./line_world.ts";

const MINUTE_MS = 60_000;

/** A validity period, in minutes relative to the start of the command. */
type Span = readonly [number, number];
const VALID: Span = [-9, 999];
const EARLY: Span = [3, 999];
const LATE: Span = [-9, -1];

/** The contents of the certificate files. A test may change them while the command runs. */
interface Files {
  name?: string;
  own?: Span;
  authority?: Span;
  isKeyWrong?: boolean;
}

const START = "start --id 1 --listen node-1:7238 --bootstrap --ready-file ready";

/** Starts a command on a machine that has these certificate files. */
async function running(line: string, files: Files) {
  const world = new LineWorld(1, { nodeCount: 0 });
  world.endpoints = ["node-1:7238"];
  const machine = world.world.addMachine("node-1");
  const { files: disk, clock } = machine.boot();
  await world.outcomeOf((async () => {
    for (const [name, label] of [["crt", "CERTIFICATE"], ["key", "PRIVATE KEY"]] as const) {
      const file = await disk.open(name, "create");
      const text = `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`;
      await file.write([new TextEncoder().encode(text)], 0);
    }
  })());
  const startMs = clock.wallMs();
  machine.crash("kill");
  const factsOf = (commonName: string, [from, to]: Span = VALID): CertificateFacts => ({
    commonName,
    organization: "",
    units: [],
    hosts: ["node-1"],
    isForServers: true,
    startsAtMs: startMs + from * MINUTE_MS,
    expiresAtMs: startMs + to * MINUTE_MS,
  });
  const started = world.start(`${line} --tls-ca crt --tls-cert crt --tls-key key`, machine);
  machine.runtime!.network.examineTls = () => {
    if (files.isKeyWrong) return Promise.reject(new NetworkError("ERR_TLS_OPTIONS", "wrong key"));
    const [own, authority] = [
      factsOf(files.name ?? "node-1", files.own),
      factsOf("CA", files.authority),
    ];
    const { expiresAtMs } = own;
    return Promise.resolve({ own, authority, expiresAtMs, isTrusted: true, signers: [authority] });
  };
  const { host } = started;
  const states: string[] = [];
  Object.assign(host, {
    notifyServiceManager: (state: string) => Promise.resolve(states.push(state)),
  });
  const isReady = (): boolean => host.files.contents.has("ready");
  return { world, started, host, states, isReady, log: () => host.standardError.text };
}

describe("awaitValidCertificate", () => {
  it("delays startup until the node and CA certificates become valid", async () => {
    for (const files of [{ own: EARLY }, { authority: EARLY }]) {
      const { world, states, isReady, log } = await running(START, files);
      await world.pass(2.5 * MINUTE_MS);
      assert.equal(isReady(), false);
      assert.equal(
        log().match(/Startup is delayed.*not valid before.*may be wrong: it shows/g)?.length,
        3,
      );
      assert.match(
        states.at(-1)!,
        /^STATUS=startup is delayed until the node's certificate is valid/,
      );
      await world.pass(0.6 * MINUTE_MS);
      assert.equal(isReady(), true);
      assert.match(states.at(-1)!, /^READY=1/);
    }
  });

  it("waits for a renewal, even while the key does not match the certificate", async () => {
    for (
      const [part, fix] of [["own", /tls issue 1 --renew/], [
        "authority",
        /tls ca --renew/,
      ]] as const
    ) {
      const files: Files = { [part]: LATE };
      const { world, isReady, log } = await running(START, files);
      await world.pass(5_000);
      assert.match(log(), fix);
      Object.assign(files, { [part]: VALID, isKeyWrong: true });
      await world.pass(5_000);
      assert.match(log(), /Startup is delayed.*wrong key/);
      assert.equal(isReady(), false);
      files.isKeyWrong = false;
      await world.pass(5_000);
      assert.equal(isReady(), true);
    }
  });

  it("handles SIGHUP while waiting, and exits with code 0 on SIGTERM", async () => {
    const { world, started, host, isReady, log } = await running(START, { own: LATE });
    await world.pass(5_000);
    host.signal("SIGHUP");
    await world.pass(100);
    assert.match(log(), /SIGHUP/);
    host.signal("SIGTERM");
    const { exit, tookMs } = await world.outcome(started);
    assert.deepEqual([exit, tookMs < 5_300, isReady()], [0, true, false]);
  });

  it("fails at once on an error that waiting or a renewal cannot fix", async () => {
    for (const [files, code] of [[{ name: "node-2" }, 8], [{ isKeyWrong: true }, 2]] as const) {
      const { world, started, log } = await running(START, { ...files, own: EARLY });
      assert.equal((await world.outcome(started)).exit, code);
      assert.doesNotMatch(log(), /Startup is delayed|Stopped waiting/);
    }
  });
});

describe("the clock check", () => {
  it("shows the local time if a client fails because its certificate is expired or not yet valid", async () => {
    for (const line of ["get key", "status", "wait leader", "health"]) {
      for (const own of [EARLY, LATE, VALID]) {
        const { world, started } = await running(line, { own });
        const { output, errors } = await world.outcome(started);
        const text = output + errors;
        assert.equal(/may be wrong: it\s+shows\s+\d{4}/.test(text), own !== VALID, text);
      }
    }
  });
});
