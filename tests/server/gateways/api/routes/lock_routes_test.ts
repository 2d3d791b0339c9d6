/** Leases and locks through the API ports of a leader and a learner, next to the library's locks. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import {
  acquireLock,
  detectRuntime,
  KeyValueClient,
  Raft,
  type StartOptions,
  type TlsOptions,
  tryLock,
} from "../../../../../mod.ts";
import { lockPlaces } from "../../../../../src/client/recipes/lock.ts";
import { splitAtPort } from "../../../../../src/base/address.ts";
import { joinBytes } from "../../../../../src/base/bytes.ts";
import { TestAuthority } from "../../../../e2e/kit/certificates.ts";
import { eventually } from "../../../../e2e/kit/eventually.ts";
import { type Answer, parseAnswer, requestBytes, type RequestParts } from "../api_messages.ts";

interface SendOptions extends RequestParts {
  readonly to?: Raft;
  readonly tls?: TlsOptions;
}

const runtime = await detectRuntime();
const folder = mkdtempSync(join(tmpdir(), "raft-locks-"));
const LONG = { ttlMs: 3_600_000 };

async function start(nodeId: number, more: Partial<StartOptions> = {}): Promise<Raft> {
  const node = await Raft.start({
    nodeId,
    dataPath: join(folder, `${nodeId}`),
    listen: "127.0.0.1:0",
    formation: { kind: "bootstrap" },
    segmentBytes: 64 * 1024,
    api: { host: "127.0.0.1", port: 0 },
    ...more,
  });
  await node.ready("leader", { timeoutMs: 60_000 });
  return node;
}

const leader = await start(1);
const formation = { kind: "join", endpoints: [leader.address], learner: true } as const;
const learner = await start(2, { formation });
const store = new KeyValueClient(leader);

async function open(line: string, sent: SendOptions = {}) {
  const { to = learner, tls } = sent;
  const address = splitAtPort(to.apiAddress!)!;
  const stream = await runtime.network.connect({
    ...address,
    timeoutMs: 30_000,
    ...tls && { tls },
  });
  const chunks: Uint8Array[] = [];
  const closed = new Promise((closed) =>
    stream.start({ data: (chunk) => void chunks.push(chunk.slice()), closed })
  );
  stream.write(requestBytes(line, sent));
  return {
    answer: (): Promise<Answer> => closed.then(() => parseAnswer(joinBytes(chunks))),
    disconnect: (): void => stream.destroy(),
  };
}

async function send(line: string, sent: SendOptions = {}): Promise<Answer["json"]> {
  return (await (await open(line, sent)).answer()).json;
}

async function grant(sent: SendOptions = {}): Promise<number> {
  return (await send("POST /v1/leases?ttl=1h", sent)).id;
}

async function untilQueued(name: string, count: number): Promise<void> {
  const look = async () => (await lockPlaces(store, name)).length === count || null;
  await eventually({ what: `${count} entries in the queue`, look, withinMs: 30_000 });
}

describe("HTTP leases and locks", () => {
  after(async () => {
    await learner.stop();
    await leader.stop();
    rmSync(folder, { recursive: true });
  });

  it("grants a lease once for each Idempotency-Key, and deletes its keys with it", async () => {
    const headers = { "idempotency-key": "grant" };
    const id = await grant({ headers });
    assert.equal(await grant({ headers, to: leader }), id);
    await send(`PUT /v1/kv/service?lease=${id}`);
    assert.equal((await send(`GET /v1/leases/${id}`)).keyCount, 1);
    assert.deepEqual(await send(`DELETE /v1/leases/${id}`), { revoked: true, deleted: 1 });
    assert.deepEqual(await send(`DELETE /v1/leases/${id}`), { revoked: false, deleted: 0 });
    assert.equal(await store.getItem("service"), null);
  });

  it("grants a free lock to a client that half-closed its connection, but never queues that client", async () => {
    const acquire = async () => {
      const socket = connect({ ...splitAtPort(learner.apiAddress!)!, allowHalfOpen: true });
      socket.end(requestBytes(`POST /v1/locks/half?lease=${await grant()}&wait=1h`, {}));
      return parseAnswer(joinBytes(await socket.toArray())).status;
    };
    assert.deepEqual([await acquire(), await acquire()], [200, 400]);
    await untilQueued("half", 1);
  });

  it("never returns a cached result for a lease renewal or a lock acquisition", async () => {
    const id = await grant();
    const lines = [`POST /v1/leases/${id}`, `POST /v1/locks/replay?lease=${id}`];
    const codes = () =>
      Promise.all(lines.map(async (line) => {
        return (await send(line, { headers: { "idempotency-key": line } })).code;
      }));
    assert.deepEqual(await codes(), [undefined, undefined]);
    await store.revokeLease(id);
    assert.deepEqual(await codes(), ["lease_not_found", "lease_not_found"]);
  });

  it("rejects invalid requests, and does not overwrite an unrelated key", async () => {
    const id = await grant();
    await store.put(`taken/${id.toString(16)}`, "data");
    for (
      const line of [
        "POST /v1/leases?ttl=0s",
        "POST /v1/leases?ttl=10",
        "POST /v1/leases/1f",
        `POST /v1/leases/${id}/renew`,
        `PUT /v1/kv/a?lease=${id}&ttl=1s`,
        "POST /v1/locks/a",
        "POST /v1/locks/a?wait=1s",
        `POST /v1/locks/?lease=${id}`,
        `POST /v1/locks/%FF?lease=${id}`,
        `POST /v1/locks/a?lease=${id}&wait=25h`,
        `POST /v1/locks/taken?lease=${id}`,
        `DELETE /v1/locks/a?lease=${id}`,
      ]
    ) assert.equal((await send(line)).code, "invalid_request", line);
    assert.equal(await store.getText(`taken/${id.toString(16)}`), "data");
  });

  it("shares one queue with the library, and ignores nested locks", async () => {
    await using _nested = await acquireLock(store, "é/nested", LONG);
    const first = await acquireLock(store, "é", LONG);
    const lease = await grant();
    const second = send(`POST /v1/locks/%C3%A9?lease=${lease}&wait=1h`, { body: "me" });
    await untilQueued("é", 2);
    const third = acquireLock(store, "é", LONG);
    await untilQueued("é", 3);
    const { holder, waiting } = await send("GET /v1/locks/%C3%A9");
    assert.deepEqual([holder.token, waiting[0].value], [first.token, "me"]);
    await first.release();
    const { key, token } = await second;
    assert.deepEqual(await second, waiting[0]);
    assert.equal(await tryLock(store, "é"), null);
    const body = JSON.stringify({ compare: [{ key, createRevision: token }] }).replace(
      "é",
      "\\u00e9",
    );
    assert.equal((await send("POST /v1/txn", { body })).succeeded, true);
    await send(`DELETE /v1/locks/%C3%A9?lease=${lease}&token=${token}`);
    await using last = await third;
    assert.ok(first.token < token && token < last.token);
    assert.equal((await send("POST /v1/txn", { body })).succeeded, false);
  });

  it("shows all holders of a semaphore, and acquires it only after they have left", async () => {
    const semaphore = { ...LONG, limit: 3 };
    const first = await acquireLock(store, "shared", semaphore);
    const second = await acquireLock(store, "shared", semaphore);
    const { holder, holders, waiting } = await send("GET /v1/locks/shared");
    assert.deepEqual([holder.token, holders[1].token, waiting], [first.token, second.token, []]);
    const line = `POST /v1/locks/shared?lease=${await grant()}`;
    await first.release();
    assert.equal((await send(line)).code, "lock_not_acquired");
    await second.release();
    assert.ok((await send(line)).token > second.token);
    assert.equal(await tryLock(store, "shared", semaphore), null);
  });

  it("keeps the queue position and fencing token if a lock request is retried on another node", async () => {
    const holder = await acquireLock(store, "again", LONG);
    const line = `POST /v1/locks/again?lease=${await grant()}&wait=1h`;
    const lost = await open(line);
    await untilQueued("again", 2);
    const { key, token } = (await lockPlaces(store, "again"))[1]!;
    const repeated = send(line, { to: leader });
    const look = async () => (await store.getItem(key))!.version > 1 || null;
    await eventually({ what: "the repeated request", look });
    lost.disconnect();
    await holder.release();
    assert.deepEqual([(await repeated).token, (await send(line)).token], [token, token]);
  });

  it("leaves the queue after a timeout or a disconnect", async () => {
    await using _holder = await acquireLock(store, "leave", LONG);
    const line = `POST /v1/locks/leave?lease=${await grant()}`;
    for (const wait of ["", "&wait=0s", "&wait=20ms"]) {
      assert.equal((await send(line + wait)).code, "lock_not_acquired");
      assert.equal((await lockPlaces(store, "leave")).length, 1);
    }
    const waiter = await open(`${line}&wait=1h`);
    await untilQueued("leave", 2);
    waiter.disconnect();
    await untilQueued("leave", 1);
  });

  it("ends a wait as soon as the lease or the queue entry is gone", async () => {
    await using _holder = await acquireLock(store, "ends", LONG);
    const { id } = await send("POST /v1/leases?ttl=200ms");
    assert.equal((await send(`POST /v1/locks/ends?lease=${id}&wait=1h`)).code, "lease_not_found");
    const waiter = send(`POST /v1/locks/ends?lease=${await grant()}&wait=1h`);
    await untilQueued("ends", 2);
    const { leaseId, token } = (await lockPlaces(store, "ends"))[1]!;
    await send(`DELETE /v1/locks/ends?lease=${leaseId}&token=${token}`);
    assert.equal((await waiter).code, "lock_not_acquired");
  });

  it("releases only the acquisition that the lease and the token identify", async () => {
    const [own, other] = [await grant(), await grant()];
    const acquire = async () => (await send(`POST /v1/locks/free?lease=${own}`)).token;
    const release = async (lease: number, token: number) =>
      (await send(`DELETE /v1/locks/free?lease=${lease}&token=${token}`)).released;
    const first = await acquire();
    assert.deepEqual([await release(other, first), await release(own, first)], [false, true]);
    const second = await acquire();
    assert.equal(await release(own, first), false);
    assert.equal((await send("GET /v1/locks/free")).holder.token, second);
  });

  it("keeps a waiting client in the queue if its node stops, and reports that it is still queued", async () => {
    await using _holder = await acquireLock(store, "stop", LONG);
    await using to = await start(3, { formation });
    const waiter = send(`POST /v1/locks/stop?lease=${await grant()}&wait=1h`, { to });
    await untilQueued("stop", 2);
    // The node has applied the entry after this read.
    await send("GET /v1/locks/stop", { to });
    await to.stop();
    const { status, applied } = await waiter;
    assert.deepEqual([status, applied], [503, "unknown"]);
    assert.equal((await lockPlaces(store, "stop")).length, 2);
  });

  it("applies access rules and the reader role", async () => {
    const authority = await TestAuthority.create();
    const tls = await authority.issue({ name: "node-4", isForServers: true });
    await using to = await start(4, { tls });
    const rules = [{ name: "*", may: "write", prefix: "own/" }] as const;
    await new KeyValueClient(to).setAccess({ rules, revision: 0 });
    const alice = { to, tls: await authority.issue({ name: "alice" }) };
    const reader = { to, tls: await authority.issue({ name: "bob", units: ["reader"] }) };
    const lease = await grant(alice);
    const { token } = await send(`POST /v1/locks/own?lease=${lease}`, alice);
    assert.equal((await send("GET /v1/locks/own", reader)).holder.token, token);
    for (const line of [`POST /v1/locks/other?lease=${lease}`, "GET /v1/locks/other"]) {
      assert.equal((await send(line, alice)).code, "denied", line);
    }
    for (
      const line of [
        "POST /v1/leases",
        `POST /v1/leases/${lease}`,
        `DELETE /v1/leases/${lease}`,
        `POST /v1/locks/own?lease=${lease}`,
        `DELETE /v1/locks/own?lease=${lease}&token=${token}`,
      ]
    ) assert.equal((await send(line, reader)).code, "denied", line);
  });
});
