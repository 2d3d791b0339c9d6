import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type EnvironmentProxy, proxyFor } from "../../../src/base/runtime/fetch_behavior.ts";

describe("proxyFor", () => {
  const HTTPS_PROXY = "http://user:p@ss/word@proxy.test:3128/";
  const find = (
    environment: Record<string, string>,
    { url = "https://s3.example.test:9000", name = "bun" } = {},
  ): EnvironmentProxy | null => proxyFor(new URL(url), { runtime: { name }, environment });

  it("returns the name of the proxy environment variable and the proxy host, without the credentials", () => {
    assert.deepEqual(find({ HTTPS_PROXY }), { variable: "HTTPS_PROXY", host: "proxy.test:3128" });
    assert.deepEqual(find({ ALL_PROXY: "proxy:1" }), { variable: "ALL_PROXY", host: "proxy:1" });
    assert.equal(find({ HTTP_PROXY: "proxy:1" }), null);
  });

  it("selects the proxy environment variable by the rules of the current runtime (Bun, Deno or Node)", () => {
    const both = { "HTTPS_PROXY": HTTPS_PROXY, "https_proxy": "http://other" };
    assert.equal(find(both)?.host, "other");
    assert.equal(find(both, { name: "deno" })?.variable, "HTTPS_PROXY");
    assert.equal(find(both, { name: "node" }), null);
    assert.notEqual(find({ ...both, NODE_USE_ENV_PROXY: "1" }, { name: "node" }), null);
  });

  it("respects NO_PROXY", () => {
    for (const NO_PROXY of ["*", "a, .example.test", "example.test", "S3.example.test:9000"]) {
      assert.equal(find({ HTTPS_PROXY, NO_PROXY }), null, NO_PROXY);
    }
    for (const NO_PROXY of ["ample.test,", "s3.example.test:1", "10.0.0.0/8"]) {
      assert.notEqual(find({ HTTPS_PROXY, NO_PROXY }), null, NO_PROXY);
    }
    assert.equal(find({ HTTPS_PROXY, NO_PROXY: "10.0.0.0/8" }, { url: "https://10.1.2.3" }), null);
  });
});
