import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { HttpReply, HttpRequestOptions } from "../../../../src/base/runtime/process.ts";
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";
import { DeniedError, RefusedError } from "../../../../src/base/errors.ts";
import {
  IMPORT_HELD_BYTES_MAX,
  INDEX_LEAP,
  REVISION_ABOVE_MAX,
  REVISION_LEAP,
} from "../../../../src/base/limits.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { type Ran, runLine } from "../../run_line.ts";

const encoder = new TextEncoder();
const FROM = ["import", "--from-etcd", "old:2379"];

/** Fakes etcd's JSON gateway with keys `k00` to `k49`. Keys `k1x` and `k3x` have a lease. */
class FakeEtcd {
  readonly host = new FakeHost();
  version = '{"etcdserver":"3.5.1","etcdcluster":"3.5.0"}';
  /** If set, replaces the response to every request except `/version`. */
  fault: Partial<HttpReply> | null = null;
  /** A request for more keys than this fails because the response is too large. */
  keysMax = 5;
  /** Appended to the values of leased keys. */
  padding = "";
  /** The number of keys sent so far. */
  sentCount = 0;
  readonly keys = Array.from({ length: 50 }, (_, at) => `k${String(at).padStart(2, "0")}`);

  constructor() {
    this.host.requestHttp = (options) => Promise.resolve().then(() => this.#respond(options));
  }

  #respond({ path, body = "" }: HttpRequestOptions): HttpReply {
    if (path === "/version") return { status: 200, text: this.version };
    if (this.fault !== null) return { status: 400, text: "", ...this.fault };
    const asked = JSON.parse(body);
    const answers: Record<string, () => object> = {
      "/v3/kv/range": () => this.#range(asked),
      "/v3/lease/timetolive": () =>
        asked.ID === "-3" ? { ID: "-3", TTL: "-1" } : { ID: asked.ID, TTL: "19", grantedTTL: "60" },
      "/v3/lease/leases": () => ({ leases: [{ ID: "7587881230712834567" }, { ID: "-3" }] }),
    };
    return { status: 200, text: JSON.stringify(answers[path]!()) };
  }

  #range(asked: Record<string, string>): object {
    const first = atob(asked.key!);
    const end = atob(asked.range_end!);
    const found = this.keys.filter((key) => key >= first && (end === "\0" || key < end));
    const header = { revision: "77" };
    if (asked.count_only) return { header, count: String(found.length) };
    assert.equal(asked.revision, "77");
    const limit = Number(asked.limit);
    if (limit > this.keysMax) throw new NetworkError("EMSGSIZE", "The response is too large");
    const kvs = found.slice(0, limit).map((key) => ({
      key: encoder.encode(key).toBase64(),
      value: btoa(`value of ${key}${/[13]./.test(key) ? this.padding : ""}`),
      ...(/[13]./.test(key) ? { lease: "7587881230712834567" } : {}),
      ...(key === "k49" ? { lease: "-3" } : {}),
    }));
    this.sentCount += kvs.length;
    return { header, kvs, more: found.length > limit };
  }
}

/** Imports an etcd export that was taken at `revision`. */
function importAt(revision: number, cluster: FakeCluster, ...flags: string[]): Promise<Ran> {
  const host = new FakeHost();
  const kvs = [{ key: "YQ==", value: "YQ==" }];
  host.files.set("all", JSON.stringify({ header: { cluster_id: 1, revision }, kvs }));
  return runLine(["import", "all", ...flags], { host, cluster });
}

describe("raft import --from-etcd", () => {
  it("copies keys page by page, and leases with their ids and remaining TTL", async () => {
    const cluster = new FakeCluster();
    cluster.propose = cluster.leases.propose as FakeCluster["propose"];
    const raised =
      "raised the revision to 1000000077, far above 77; earlier revisions are compacted\n";
    for (const [time, note] of [["first", raised], ["again", ""]]) {
      const { host } = new FakeEtcd();
      const { output, errors } = await runLine([...FROM, "-o", "json"], { host, cluster });
      assert.equal(errors, `${note}skipped 1 key whose lease expired during the import\n`, time);
      const copied = { keys: 49, leases: 1, expired: 1, etcdRevision: 77 };
      assert.deepEqual(JSON.parse(output), copied, time);
    }
    const { output } = await runLine("lease ls", { cluster });
    assert.match(output, /^\d+ {2}20s of 1m left {2}20 keys {2}etcd: 694d91c6ea7e0a07\n$/);
  });

  it("reads leased keys a second time only if they exceed the memory limit", async () => {
    for (const padding of [0, IMPORT_HELD_BYTES_MAX / 16]) {
      const [etcd, cluster] = [new FakeEtcd(), new FakeCluster()];
      cluster.propose = cluster.leases.propose as FakeCluster["propose"];
      etcd.padding = " ".repeat(padding);
      const { output } = await runLine(FROM, { host: etcd.host, cluster });
      assert.match(output, /^imported 49 keys/);
      assert.equal(cluster.items.size, 49);
      assert.equal(etcd.sentCount > 50, padding > 0);
    }
  });

  it("raises the revision of a non-empty store only with --above", async () => {
    const cluster = new FakeCluster();
    const { history } = cluster.leases.store;
    await cluster.keyValue.put("mine", "1", { lifetime: { type: "ttl", ttlMs: 9_000 } });
    const run = (...flags: string[]) =>
      runLine([...FROM, "--prefix", "k2", ...flags], { host: new FakeEtcd().host, cluster });
    assert.match((await run()).errors, /was not raised.*controllers.*--above 77/s);
    assert.equal(history.lastRevision, 41);
    await run("--above", "0");
    assert.equal(history.lastRevision, 1_000_000_077);
    const { output } = await runLine("wait index 1000000077", {
      cluster: Object.assign(cluster, { query: cluster.leases.query }),
    });
    assert.equal(output, "committed 1000000077\n");
  });

  it("requires --above and --yes to raise the revision so far that restoring an earlier backup would make revisions go backwards", async () => {
    const cluster = new FakeCluster();
    const { history } = cluster.leases.store;
    const far = 3 * INDEX_LEAP;
    const unasked = await importAt(far, cluster, "--yes");
    assert.match(unasked.errors, /was not raised.*backup.*--above 3000000000000 --yes \/dev/s);
    const unconfirmed = await importAt(77, cluster, "--above", String(far));
    assert.equal(unconfirmed.exit, 10);
    assert.match(unconfirmed.errors, /backup.*--yes/s);
    assert.equal(history.lastRevision, 0);
    const { errors } = await importAt(far, cluster, "--above", "0", "--yes");
    assert.match(errors, /take a new backup/);
    assert.equal(history.lastRevision, far + REVISION_LEAP);
  });

  it("does not suggest --above if the revision exceeds the flag's maximum", async () => {
    const { exit, errors } = await importAt(2 * REVISION_ABOVE_MAX, new FakeCluster());
    assert.equal(exit, 0);
    assert.match(errors, /was not raised.*restart the etcd clients/s);
    assert.doesNotMatch(errors, /--above/);
  });

  it("does not warn when importing into a restored cluster if etcd's revision is far below or only slightly above the cluster's", async () => {
    const cluster = new FakeCluster();
    cluster.leases.index = INDEX_LEAP;
    cluster.query = cluster.leases.query as FakeCluster["query"];
    const { propose } = cluster;
    cluster.propose = () => Promise.reject(new RefusedError("The data have format 4", []));
    assert.equal((await importAt(77, cluster)).errors, "");
    cluster.propose = propose;
    assert.match(
      (await importAt(INDEX_LEAP + 77, cluster)).errors,
      /^raised the revision to .*\n$/,
    );
  });

  it("imports with a warning if it lacks permission to raise the cluster's revision, but fails if --above explicitly asked for that", async () => {
    const cluster = new FakeCluster();
    cluster.propose = () => Promise.reject(new DeniedError("Cannot operate"));
    const run = (...flags: string[]) =>
      runLine([...FROM, "--prefix", "k2", ...flags], { host: new FakeEtcd().host, cluster });
    assert.equal((await run("--above", "77")).exit, 8);
    assert.equal(cluster.items.size, 0);
    assert.match((await run()).errors, /was not raised.*Cannot operate/);
    assert.equal(cluster.items.size, 10);
  });

  it("raises the store's revision above the revision in an etcd export file, but not if the file is invalid", async () => {
    const lastAfter = async (kvs: string): Promise<number> => {
      const [host, cluster] = [new FakeHost(), new FakeCluster()];
      host.files.set("all", `{"header":{"cluster_id":1,"revision":77},"kvs":[${kvs}]}`);
      await runLine("import all", { host, cluster });
      return cluster.leases.store.history.lastRevision;
    };
    assert.equal(await lastAfter('{"key":"YQ==","value":"YQ=="}'), 1_000_000_077);
    assert.equal(await lastAfter('{"key":7}'), 0);
  });

  it("copies only the keys that match --prefix", async () => {
    const { host } = new FakeEtcd();
    const { output } = await runLine([...FROM, "--prefix", "k2"], { host });
    assert.equal(output, "imported 10 keys and 0 leases, as of revision 77\n");
  });

  it("reports the cause and the fix if it cannot read from etcd", async () => {
    const errorOf = async (change: (etcd: FakeEtcd) => void): Promise<string> => {
      const etcd = new FakeEtcd();
      change(etcd);
      const { exit, errors } = await runLine(FROM, { host: etcd.host });
      return `${exit} ${errors.replaceAll(/\s+/g, " ")}`;
    };
    const refused = () => Promise.reject(new NetworkError("ECONNREFUSED", "nobody listens"));
    const isGone = await errorOf((etcd) => etcd.host.requestHttp = refused);
    assert.match(isGone, /^5 .*"old:2379" is unreachable.*nobody listens.*--etcd-ca/);
    assert.match(await errorOf((etcd) => etcd.version = "<html>"), /^10 .*is not an etcd server/);
    const old = await errorOf((etcd) => etcd.version = '{"etcdserver":"3.3.25"}');
    assert.match(old, /^10 .*etcd 3\.3, which has no \/v3.*make-mirror/);
    const text = '{"error":"etcdserver: user name is empty","code":3}';
    const locked = await errorOf((etcd) => etcd.fault = { text });
    assert.match(
      locked,
      /^8 .*requires a user name and password.*--etcd-user NAME --etcd-password/,
    );
    assert.match(locked, /why: etcdserver: user name is empty fix:/);
    const compacted = "etcdserver: mvcc: required revision has been compacted";
    assert.match(await errorOf((etcd) => etcd.fault = { text: compacted }), /^1 .*import again/);
  });

  it("logs in to etcd and requests a new token after the old one expires", async () => {
    const { host } = new FakeEtcd();
    const { requestHttp } = host;
    const tokens: string[] = [];
    let uses = 0;
    host.requestHttp = (options) => {
      const refuse = (text: string) => Promise.resolve({ status: 400, text });
      if (options.path === "/version") return requestHttp(options);
      if (options.path === "/v3/auth/authenticate") {
        const isKnown = options.body === '{"name":"root","password":" secret"}';
        if (!isKnown) return refuse("etcdserver: authentication failed, invalid user ID");
        uses = 0;
        tokens.push(`token ${tokens.length}`);
        return Promise.resolve({ status: 200, text: JSON.stringify({ token: tokens.at(-1) }) });
      }
      assert.equal(options.headers?.["authorization"], tokens.at(-1));
      uses += 1;
      return uses > 2 ? refuse("etcdserver: invalid auth token") : requestHttp(options);
    };
    host.files.set("right", " secret\n");
    host.files.set("wrong", "secret");
    const asRoot = [...FROM, "--prefix", "k2", "--etcd-user", "root", "--etcd-password"];
    const { output, errors } = await runLine([...asRoot, "right"], { host });
    assert.equal(output, "imported 10 keys and 0 leases, as of revision 77\n", errors);
    assert.ok(tokens.length > 1);
    const stranger = await runLine([...asRoot, "wrong"], { host });
    assert.equal(stranger.exit, 8);
    assert.match(stranger.errors, /rejected the login of user "root".*authentication failed/s);
    assert.equal((await runLine([...FROM, "--etcd-user", "root"], { host })).exit, 2);
  });

  it("accepts a PEM file whose text before the block is not UTF-8", async () => {
    const { host } = new FakeEtcd();
    const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    host.files.contents.set("ca", Buffer.from(`friendlyName: Büro\n${block}`, "latin1"));
    const { requestHttp } = host;
    host.requestHttp = (options) => {
      assert.ok(options.tls?.ca?.endsWith(block));
      return requestHttp(options);
    };
    const { exit, errors } = await runLine([...FROM, "--prefix", "k2", "--etcd-ca", "ca"], {
      host,
    });
    assert.equal(exit, 0, errors);
  });

  it("reports how many keys were copied if etcd fails during the import", async () => {
    const { host } = new FakeEtcd();
    const { requestHttp } = host;
    host.requestHttp = (options) =>
      options.path.startsWith("/v3/lease")
        ? Promise.reject(new NetworkError("ECONNREFUSED", "nobody listens"))
        : requestHttp(options);
    const { exit, errors } = await runLine(FROM, { host });
    assert.equal(exit, 5);
    assert.match(errors, /is incomplete: "old:2379" is unreachable/);
    assert.match(errors, /imported before the failure: 29 keys.*then run the import again/s);
  });
});
