import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  type ByteStream,
  type ConnectOptions,
  NetworkError,
} from "../../../src/base/runtime/runtime.ts";
import { NameDialer } from "../../../src/adapters/tcp/name_dialer.ts";
import type { LookUp } from "../../../src/adapters/tcp/system_look_up.ts";

const OPTIONS = { host: "n1.test", port: 7238, timeoutMs: 60_000 };

const never: LookUp = () => new Promise(() => {});

/** A fake network in which each address accepts, refuses or drops connections. */
class Addresses {
  readonly dialed: string[] = [];
  readonly aborted: string[] = [];
  accepting: readonly string[] = [];
  refusing: readonly string[] = [];

  /** The returned stream is a stub that only has its address. */
  readonly dial = ({ host, signal }: ConnectOptions): Promise<ByteStream> => {
    this.dialed.push(host);
    const stream = { remoteAddress: host, destroy: () => {} };
    if (this.accepting.includes(host)) return Promise.resolve(stream as unknown as ByteStream);
    if (this.refusing.includes(host)) {
      const cause = Object.assign(new Error("refused"), { code: "ECONNREFUSED" });
      return Promise.reject(new NetworkError("ECONNREFUSED", `No ${host}`, { cause }));
    }
    return new Promise((_, reject) =>
      signal?.addEventListener("abort", () => {
        this.aborted.push(host);
        reject(new NetworkError("ECANCELED", "given up"));
      })
    );
  };
}

describe("NameDialer", () => {
  it("reports the first address's ECONNREFUSED, not the second address's EADDRNOTAVAIL, if both dials fail", async () => {
    const dialer = new NameDialer(async () => ["127.0.0.1", "::1"], ({ host }) => {
      const code = host === "::1" ? "EADDRNOTAVAIL" : "ECONNREFUSED";
      return Promise.reject(new NetworkError(code, code));
    });
    await assert.rejects(dialer.dial(OPTIONS), { code: "ECONNREFUSED" });
  });

  it("reports a TLS error, even if the next address refuses the connection", async () => {
    const dialer = new NameDialer(async () => ["127.0.0.1", "::1"], ({ host }) => {
      const code = host === "::1" ? "ECONNREFUSED" : "ETLSPLAIN";
      return Promise.reject(new NetworkError(code, code));
    });
    await assert.rejects(dialer.dial(OPTIONS), { code: "ETLSPLAIN" });
  });

  it("dials the next address in parallel if an earlier address does not respond", async () => {
    const addresses = new Addresses();
    addresses.accepting = ["::3"];
    const dialer = new NameDialer(async () => ["::1", "::2", "::3", "::4"], addresses.dial);
    assert.equal((await dialer.dial(OPTIONS)).remoteAddress, "::3");
    assert.deepEqual(addresses.dialed, ["::1", "::2", "::3"]);
    assert.deepEqual(addresses.aborted, ["::1", "::2"]);
  });

  it("waits for the full timeout if there is only one address", async () => {
    const addresses = new Addresses();
    const dialer = new NameDialer(async () => ["::1"], addresses.dial);
    await assert.rejects(dialer.dial({ ...OPTIONS, timeoutMs: 50 }), {
      code: "ETIMEDOUT",
      message: 'Cannot connect to "n1.test:7238": no response within 50 ms',
    });
    assert.deepEqual(addresses.aborted, ["::1"]);
  });

  it("reports the host name if all addresses refuse", async () => {
    const addresses = new Addresses();
    addresses.refusing = ["::1", "::2"];
    const dialer = new NameDialer(async () => addresses.refusing, addresses.dial);
    await assert.rejects(dialer.dial(OPTIONS), {
      code: "ECONNREFUSED",
      message: 'Cannot connect to "n1.test:7238": connection refused (ECONNREFUSED)',
    });
    assert.deepEqual(addresses.dialed, ["::1", "::2"]);
  });

  it("dials the last working address if name resolution fails", async () => {
    const addresses = new Addresses();
    addresses.accepting = ["::2"];
    let lookUp: LookUp = async () => ["::1", "::2"];
    const dialer = new NameDialer((host) => lookUp(host), addresses.dial);
    await dialer.dial(OPTIONS);
    const failed = Object.assign(new Error("no such name"), { code: "ENOTFOUND" });
    for (const failing of [never, () => Promise.reject(failed)]) {
      lookUp = failing;
      assert.equal((await dialer.dial({ ...OPTIONS, timeoutMs: 500 })).remoteAddress, "::2");
    }
    addresses.refusing = addresses.accepting;
    addresses.accepting = [];
    await assert.rejects(dialer.dial(OPTIONS), { code: "ENOTFOUND" });
  });

  it("fails on timeout or abort while name resolution hangs", async () => {
    const dialer = new NameDialer(never, new Addresses().dial);
    await assert.rejects(dialer.dial({ ...OPTIONS, timeoutMs: 20 }), {
      code: "ETIMEDOUT",
      message: 'Cannot connect to "n1.test:7238": the host name was not resolved within 20 ms',
    });
    const controller = new AbortController();
    const dial = dialer.dial({ ...OPTIONS, signal: controller.signal });
    controller.abort();
    await assert.rejects(dial, { code: "ECANCELED" });
  });
});
