import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KEY_BYTES_MAX } from "../../../../src/base/limits.ts";
import type { PeerCertificate } from "../../../../src/base/runtime/runtime.ts";
import {
  type AccessRule,
  KeyValueClient,
} from "../../../../src/client/key_value/key_value_client.ts";
import { acquireLock } from "../../../../src/client/recipes/lock.ts";
import type {
  KeysFailure,
  LiveKey,
  LiveLevel,
  LiveLocks,
} from "../../../../src/wire/pages/live_keys.ts";
import type { LiveView } from "../../../../src/wire/pages/live_view.ts";
import { BrowserPages } from "../../../../src/server/pages/browser_pages.ts";
import { ClusterWatcher } from "../../../../src/server/pages/feeds/cluster_watcher.ts";
import { fetchPage } from "../../../../src/server/pages/fetch_handler.ts";
import { PageGuard } from "../../../../src/server/pages/page_guard.ts";
import type { PageRequest } from "../../../../src/server/pages/page_server.ts";
import type {
  SimulatedClusterOptions,
  SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { CounterMachine } from "../../../core/state_machine/counter_machine.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

const TOKEN = "a-token-of-many-characters";
const WITH_TOKEN: PageRequest = { authorization: `Bearer ${TOKEN}` };
const PATHS = ["/live/keys?prefix=db/", "/live/key?key=db/password", "/live/locks?prefix=db/"];

function withCertificate(commonName: string, ...units: string[]): PageRequest {
  const rest = { organization: "", hosts: [], isForServers: false, expiresAtMs: Infinity };
  const certificate: PeerCertificate = { commonName, units, ...rest };
  return { authorization: "", certificate };
}

class PagesWorld extends ClusterWorld {
  server!: SimulatedNode;
  pages!: BrowserPages;
  store!: KeyValueClient;

  /** The witness serves the pages if there is one, and otherwise the leader. */
  static async open(
    options: Pick<SimulatedClusterOptions, "witness" | "createMachine"> = {},
  ): Promise<PagesWorld> {
    const world = new PagesWorld(1, { nodeCount: 3, ...options });
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    if (options.witness) await world.pass(5_000);
    world.server = world.cluster.witness ?? world.cluster.leader!;
    const { client } = world.server.running!.raft;
    const { clock } = world.server.machine.runtime!;
    const watcher = new ClusterWatcher({ client, clock, servedBy: world.server.id });
    world.pages = new BrowserPages({
      guard: new PageGuard(() => Promise.resolve(new TextEncoder().encode(TOKEN))),
      clock,
      view: (isTrusted, seen) => watcher.view(isTrusted, seen),
      loadHistory: () => ({ intervalMs: 1, samples: [] }),
      client: () => client,
    });
    // The leader's own client is exempt from access rules even without TLS.
    world.store = new KeyValueClient(world.cluster.leader!.running!.raft.client);
    if (!options.createMachine) await world.settle(world.store.put("db/password", "secret"));
    return world;
  }

  async get<Document = KeysFailure>(target: string, request = WITH_TOKEN): Promise<Document> {
    const [path, query = ""] = target.split("?");
    return JSON.parse((await this.settle(this.pages.respond(path!, { ...request, query })))!.body);
  }

  /** Returns the failure code of each path, or "ok". */
  async codes(request: PageRequest, paths = PATHS): Promise<string[]> {
    const codes: string[] = [];
    for (const path of paths) codes.push((await this.get(path, request)).code ?? "ok");
    return [...new Set(codes)];
  }

  async allow(...rules: AccessRule[]): Promise<void> {
    const { revision } = await this.settle(this.store.access());
    await this.settle(this.store.setAccess({ rules, revision }));
    await this.pass(600);
  }

  /** Joins the queue of a lock, and returns the fencing token. */
  async queue(name: string, value: string): Promise<number> {
    const { id: leaseId } = await this.settle(this.store.grantLease(60_000));
    const lifetime = { type: "lease", leaseId } as const;
    const put = this.store.put(`${name}/${leaseId.toString(16)}`, value, { lifetime });
    return (await this.settle(put)).revision;
  }
}

describe("access to the key browser", () => {
  it("needs the token or a certificate that names this host", async () => {
    const world = await PagesWorld.open();
    for (
      const request of [
        { authorization: "" },
        { authorization: "Bearer wrong" },
        { authorization: "", certificate: { reason: "expired" } },
        { ...withCertificate("ann", "operator"), hostProblem: "another host" },
      ]
    ) {
      assert.deepEqual(await world.codes(request), ["unauthorized"]);
      assert.equal((await world.get<LiveView>("/live", request)).changes, null);
    }
    assert.deepEqual(await world.codes(WITH_TOKEN), ["ok"]);
    assert.deepEqual(await world.codes(withCertificate("ann", "reader")), ["ok"]);
  });

  it("is refused to a page on another origin", async () => {
    const world = await PagesWorld.open();
    const respond = async (path: string, request: PageRequest) =>
      (await world.pages.respond(path, request))!;
    const statusWith = async (headers: Record<string, string>): Promise<number> => {
      const init = { headers: { ...headers, authorization: WITH_TOKEN.authorization } };
      const request = new Request("http://raft.test/live/keys", init);
      return (await world.settle(fetchPage(request, { respond, basePath: "" }))).status;
    };
    assert.equal(await statusWith({ "sec-fetch-site": "same-origin" }), 200);
    assert.equal(await statusWith({ "sec-fetch-site": "same-site" }), 403);
    assert.equal(await statusWith({ origin: "http://other.test" }), 403);
  });

  it("obeys the access rules, also with the token", async () => {
    const world = await PagesWorld.open();
    const ann = withCertificate("ann");
    await world.allow({ name: "ann", may: "write", prefix: "web/" });
    for (const request of [ann, WITH_TOKEN, withCertificate("bob", "reader")]) {
      assert.deepEqual(await world.codes(request), ["denied"]);
    }
    assert.equal((await world.get<LiveView>("/live", ann)).changes, null);
    assert.deepEqual(await world.codes(withCertificate("eve", "operator")), ["ok"]);
    assert.deepEqual(await world.codes(ann, ["/live/keys?prefix=web", "/live/locks"]), ["denied"]);
    assert.deepEqual((await world.get("/live/keys", ann)).readable, [{
      id: "web/",
      label: "web/",
    }]);
    const page = await world.get<LiveLevel>("/live/keys?prefix=web/&after=a", ann);
    assert.deepEqual(page.entries, []);

    await world.allow({ name: "http-token", may: "read", prefix: "db/" });
    assert.deepEqual(await world.codes(WITH_TOKEN), ["ok"]);
    assert.deepEqual(await world.codes(ann, ["/live/keys?prefix=web/"]), ["denied"]);
  });

  it("includes recent key changes only if the HTTP token may read every key", async () => {
    const world = await PagesWorld.open();
    const changes = async () => (await world.get<LiveView>("/live")).changes;
    assert.notEqual(await changes(), null);
    await world.allow({ name: "web", may: "read", prefix: "" });
    assert.equal(await changes(), null);
    await world.allow({ name: "*", may: "read", prefix: "web/" });
    assert.equal(await changes(), null);
    await world.allow({ name: "http-token", may: "read", prefix: "web/" });
    assert.equal(await changes(), null);
    await world.allow({ name: "http-token", may: "read", prefix: "" });
    assert.notEqual(await changes(), null);
  });

  it("is still restricted on a witness, which has no copy of the access rules", async () => {
    const world = await PagesWorld.open({ witness: true });
    assert.deepEqual(await world.codes(WITH_TOKEN), ["ok"]);
    await world.allow({ name: "http-token", may: "read", prefix: "web/" });
    assert.ok(!(await world.codes(WITH_TOKEN)).includes("ok"));
    assert.equal((await world.get<LiveView>("/live")).changes, null);
  });
});

describe("the key browser", () => {
  it("shows the time to live, and pages through the history", async () => {
    const world = await PagesWorld.open();
    const { store } = world;
    await world.settle(store.put("a", "first"));
    await world.settle(store.delete("a"));
    for (let count = 0; count < 19; count += 1) await world.settle(store.increment("a"));
    await world.settle(store.put("a", "last", { lifetime: { type: "ttl", ttlMs: 60_000 } }));
    await world.pass(10_000);
    const { item, history, more } = await world.get<LiveKey>("/live/key?key=a");
    assert.deepEqual([item!.value.text, item!.version, history.length, more], [
      "last",
      20,
      20,
      true,
    ]);
    assert.ok(item!.expiresInMs! > 45_000 && item!.expiresInMs! < 51_000, `${item!.expiresInMs}`);
    const older = await world.get<LiveKey>(`/live/key?key=a&before=${history.at(-1)!.revision}`);
    assert.deepEqual(older.history.map((one) => one.value?.text ?? one.operation), [
      "delete",
      "first",
    ]);
    assert.equal((await world.get<LiveKey>("/live/key?key=b")).item, null);
  });

  it("shows a key while writes compact the history", async () => {
    const world = await PagesWorld.open();
    const { store } = world;
    await world.settle(store.keepHistory({ changesMax: 0, bytesMax: 0 }));
    let isWriting = true;
    const writers = Array.from({ length: 8 }, async () => {
      while (isWriting) await store.increment("busy");
    });
    const { item } = await world.get<LiveKey>("/live/key?key=db/password");
    isWriting = false;
    await world.settle(Promise.all(writers));
    assert.equal(item?.value.text, "secret");
  });

  it("lists locks and jobs, but no lock whose queue is partly outside the prefix", async () => {
    const world = await PagesWorld.open();
    const token = await world.queue("cron/a", "first");
    await world.queue("cron/a", "second");
    const running = JSON.stringify({ state: "running", by: "first", attempts: 1, failures: 0 });
    for (const name of ["cron/a", "cron/b"]) {
      await world.settle(world.store.put(`${name}.once`, running));
    }
    await world.settle(world.store.put("other.once", "not a record"));
    await world.settle(world.store.put(".once".padStart(KEY_BYTES_MAX, "x"), running));
    const { locks, jobs, isComplete } = await world.get<LiveLocks>("/live/locks");
    assert.deepEqual(
      locks.map((
        { name, queue, waiters },
      ) => [name.label, queue[0]!.name, queue[0]!.token, waiters]),
      [["cron/a", "first", token, 1]],
    );
    assert.deepEqual(jobs.map(({ name, state }) => [name.label, state]), [
      ["cron/a", "running"],
      ["cron/b", "interrupted"],
    ]);
    assert.ok(isComplete);
    const waiter = (await world.get<LiveLevel>("/live/keys?prefix=cron/a/")).entries[1]!.id;
    assert.deepEqual((await world.get<LiveLocks>(`/live/locks?prefix=${waiter}`)).locks, []);
  });

  it("counts the holders of a semaphore separately from its waiters", async () => {
    const world = await PagesWorld.open();
    const options = { limit: 2, ttlMs: 600_000, runtime: world.world.addMachine("user").boot() };
    await world.settle(acquireLock(world.store, "roll", options));
    await world.settle(acquireLock(world.store, "roll", options));
    await world.queue("roll", "third");
    const { locks } = await world.get<LiveLocks>("/live/locks");
    assert.deepEqual(locks.map((one) => [one.holders, one.waiters, one.limit]), [[2, 1, 2]]);
  });

  it("reports bad input, too many requests and a lost quorum", async () => {
    const world = await PagesWorld.open();
    const bad = [
      "/live/key",
      "/live/key?key=a&before=x",
      "/live/keys?prefix=\\",
      "/live/key?key=\\#1",
    ];
    assert.deepEqual(await world.codes(WITH_TOKEN, bad), ["invalid"]);
    for (const node of world.others(world.server)) world.cluster.crash(node, "kill");
    const requests = Array.from({ length: 5 }, () => world.pages.respond("/live/keys", WITH_TOKEN));
    const pages = await world.settle(Promise.all(requests));
    assert.deepEqual(pages.map((page) => page!.status), [503, 503, 503, 503, 429]);
  });

  it("sends no query to a custom state machine", async () => {
    const world = await PagesWorld.open({ createMachine: () => new CounterMachine() });
    assert.deepEqual(await world.codes(WITH_TOKEN), ["no_store"]);
  });
});
