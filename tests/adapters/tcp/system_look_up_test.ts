import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { lookUpBySystem, type NameSources } from "../../../src/adapters/tcp/system_look_up.ts";

/** Like glibc on a machine with a wildcard in its search domain, and IPv6 only on loopback. */
const SOURCES: NameSources = {
  async getAddresses(host, isUsableOnly) {
    if (host.endsWith(".") || (host === "six" && isUsableOnly)) {
      throw Object.assign(new Error("no name"), { code: "ENOTFOUND" });
    }
    return [{ "listed": "10.0.0.1", "six": "::1" }[host] ?? "10.9.9.9"];
  },
  readHostsFile: async () => "10.0.0.1\tother Listed # unlisted\r\n::1 six\n",
};

describe("lookUpBySystem", () => {
  it("finds an absolute name in /etc/hosts", async () => {
    assert.deepEqual(await lookUpBySystem("listed.", SOURCES), ["10.0.0.1"]);
  });

  it("prefers /etc/hosts to the name server, and needs no name server for it", async () => {
    const outage = Object.assign(new Error("no response"), { code: "EAI_AGAIN" });
    for (const askServer of [() => Promise.reject(outage), () => Promise.resolve(["10.8.8.8"])]) {
      const getAddresses: NameSources["getAddresses"] = (host, isUsableOnly) =>
        host.endsWith(".") ? askServer() : SOURCES.getAddresses(host, isUsableOnly);
      assert.deepEqual(await lookUpBySystem("listed.", { ...SOURCES, getAddresses }), ["10.0.0.1"]);
    }
  });

  it("never tries the search domains for an absolute name", async () => {
    await assert.rejects(lookUpBySystem("unlisted.", SOURCES), { code: "ENOTFOUND" });
  });

  it("resolves a name to an IPv6 address even if only the loopback interface has IPv6", async () => {
    assert.deepEqual(await lookUpBySystem("six", SOURCES), ["::1"]);
  });
});
