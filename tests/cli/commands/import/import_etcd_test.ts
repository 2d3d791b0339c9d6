/** `raft import --from-etcd`, from a double of etcd's JSON gateway: one of our own stores. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { HttpReply, HttpRequestOptions } from "../../../../src/runtime/process.ts";
import { NetworkError } from "../../../../src/runtime/runtime.ts";
import { toBase64 } from "../../../../src/runtime/base64.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { runLine } from "../../run_line.ts";

const encoder = new TextEncoder();
const FROM = ["import", "--from-etcd", "old:2379"];

/** What an etcd answers that has keys `k00` to `k49`, the odd tens with a lease. */
class FakeEtcd {
  readonly host = new FakeHost();
  version = '{"etcdserver":"3.5.1","etcdcluster":"3.5.0"}';
  /** Answers in place of it. */
  fault: Partial<HttpReply> | null = null;
  /** The longest page, in keys: a longer one has too many bytes. */
  keysMax = 5;
  readonly keys = Array.from({ length: 50 }, (_, at) => `k${String(at).padStart(2, "0")}`);

  constructor() {
    this.host.requestHttp = (options) => Promise.resolve().then(() => this.#answer(options));
  }

  #answer({ path, body = "" }: HttpRequestOptions): HttpReply {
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
    if (limit > this.keysMax) throw new NetworkError("EMSGSIZE", "The answer is too long");
    const kvs = found.slice(0, limit).map((key) => ({
      key: toBase64(encoder.encode(key)),
      value: toBase64(encoder.encode(`value of ${key}`)),
      ...(/[13]./.test(key) ? { lease: "7587881230712834567" } : {}),
      ...(key === "k49" ? { lease: "-3" } : {}),
    }));
    return { header, kvs, more: found.length > limit };
  }
}

describe("raft import --from-etcd", () => {
  it("copies keys page by page, and leases with their ids and what is left of them", async () => {
    const cluster = new FakeCluster();
    cluster.propose = cluster.leases.propose as FakeCluster["propose"];
    for (const time of ["first", "again"]) {
      const { host } = new FakeEtcd();
      const { output, errors } = await runLine([...FROM, "-o", "json"], { host, cluster });
      assert.equal(errors, "left out 1 key, whose lease has ended meanwhile\n", time);
      const copied = { keys: 49, leases: 1, expired: 1, etcdRevision: 77 };
      assert.deepEqual(JSON.parse(output), copied, time);
    }
    const { output } = await runLine(["lease", "ls"], { cluster });
    assert.match(output, /^\d+ {2}20s of 1m left {2}20 keys {2}etcd: 694d91c6ea7e0a07\n$/);
  });

  it("copies what begins with a prefix", async () => {
    const { host } = new FakeEtcd();
    const { output } = await runLine([...FROM, "--prefix", "k2"], { host });
    assert.equal(output, "imported 10 keys and 0 leases, as of revision 77\n");
  });

  it("says why it cannot, and the way out", async () => {
    const said = async (change: (etcd: FakeEtcd) => void): Promise<string> => {
      const etcd = new FakeEtcd();
      change(etcd);
      const { exit, errors } = await runLine(FROM, { host: etcd.host });
      return `${exit} ${errors.replaceAll(/\s+/g, " ")}`;
    };
    const refused = () => Promise.reject(new NetworkError("ECONNREFUSED", "nobody listens"));
    const isGone = await said((etcd) => etcd.host.requestHttp = refused);
    assert.match(isGone, /^5 .*"old:2379" does not answer.*nobody listens.*--etcd-ca/);
    assert.match(await said((etcd) => etcd.version = "<html>"), /^10 .*is no etcd/);
    const old = await said((etcd) => etcd.version = '{"etcdserver":"3.3.25"}');
    assert.match(old, /^10 .*etcd 3\.3, which has no \/v3.*make-mirror/);
    const text = '{"error":"etcdserver: user name is empty","code":3}';
    const locked = await said((etcd) => etcd.fault = { text });
    assert.match(locked, /^8 .*wants a user and a password.*--etcd-user NAME --etcd-password/);
    assert.match(locked, /why: etcdserver: user name is empty fix:/);
    const compacted = "etcdserver: mvcc: required revision has been compacted";
    assert.match(await said((etcd) => etcd.fault = { text: compacted }), /^1 .*import again/);
  });

  it("is a user of an etcd that has some, with a new token where one has ended", async () => {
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
    assert.match(stranger.errors, /does not let in the user "root".*authentication failed/s);
    assert.equal((await runLine([...FROM, "--etcd-user", "root"], { host })).exit, 2);
  });

  it("says how much it has copied where the etcd ends on the way", async () => {
    const { host } = new FakeEtcd();
    const { requestHttp } = host;
    host.requestHttp = (options) =>
      options.path.startsWith("/v3/lease")
        ? Promise.reject(new NetworkError("ECONNREFUSED", "nobody listens"))
        : requestHttp(options);
    const { exit, errors } = await runLine(FROM, { host });
    assert.equal(exit, 5);
    assert.match(errors, /ended early: "old:2379" does not answer/);
    assert.match(errors, /imported before: 29 keys.*then import again/s);
  });
});
