/** Compatibility with the first release. See node_and_client_test.ts. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import {
  type AnsweredQuery,
  type AppliedCommand,
  type ApplyContext,
  ConditionFailedError,
  detectRuntime,
  InvalidRequestError,
  KeyValueClient,
  KeyValueStore,
  LeaseNotFoundError,
  type LeaseOutcome,
  type LogTimeMs,
  type ProposeOptions,
  type Proposer,
  type PutOptions,
  type QueryOptions,
  RaftClient,
  RaftError,
  startNode,
} from "raft";

/** The first release did not export these result types. */
type Outcome = Awaited<ReturnType<Proposer["propose"]>>;
type Answer = Awaited<ReturnType<Proposer["query"]>>;

class CountingStore extends KeyValueStore {
  applied = 0;

  override apply(bytes: Uint8Array, context: ApplyContext): Uint8Array {
    return this.applyAt(bytes, 0, bytes.length, context);
  }

  override applyAt(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array {
    this.applied++;
    return super.applyAt(bytes, start, end, context);
  }

  override nextDeadlineMs(): LogTimeMs | null {
    return super.nextDeadlineMs();
  }
}

/** Forwards requests to another proposer and records their kinds. */
class Recorder implements Proposer {
  readonly seen: string[] = [];
  readonly #inner: Proposer;

  constructor(inner: Proposer) {
    this.#inner = inner;
  }

  async propose(command: Uint8Array, options?: ProposeOptions): Promise<Outcome> {
    const { index, term, duplicate, result, commandId } = await this.#inner.propose(
      command,
      options,
    );
    this.seen.push("propose");
    return { index, term, duplicate, result, commandId };
  }

  async query(query: Uint8Array, options?: QueryOptions): Promise<Answer> {
    const { result, servedBy, index, ageMs } = await this.#inner.query(query, options);
    this.seen.push("query");
    return { result, servedBy, index, ageMs };
  }
}

const text = (bytes: Uint8Array | undefined): string => new TextDecoder().decode(bytes);
const bytes = (content: string): Uint8Array => new TextEncoder().encode(content);

async function useKeys(store: KeyValueClient): Promise<void> {
  const put = await store.put("color", "red");
  const applied: AppliedCommand = put;
  assert.deepEqual([put.type, put.created, put.previous], ["put", true, null]);
  assert.deepEqual([put.revision, applied.duplicate], [applied.index, false]);
  assert.deepEqual([applied.commandId.length, applied.term > 0], [16, true]);
  const options: PutOptions = {
    condition: { type: "revision", revision: put.revision },
    returnPrevious: true,
    lifetime: { type: "ttl", ttlMs: 600_000 },
    timeoutMs: 20_000,
  };
  const second = await store.put(bytes("color"), bytes("blue"), options);
  assert.deepEqual([text(second.previous?.value), second.created], ["red", false]);
  assert.deepEqual([second.previous?.revision, second.previous?.version], [put.revision, 1]);

  const got = await store.get("color", { consistency: "linearizable" });
  const answered: AnsweredQuery = got;
  assert.deepEqual([got.type, got.found, text(got.value)], ["get", true, "blue"]);
  assert.deepEqual([got.revision, got.version], [second.revision, 2]);
  assert.deepEqual([got.createRevision, answered.servedBy], [put.revision, 1]);
  assert.ok(answered.ageMs >= 0);
  const missing = await store.get("nothing");
  assert.deepEqual([missing.found, missing.value.length, missing.revision], [false, 0, 0]);

  await assert.rejects(
    store.put("color", "green", { condition: { type: "absent" } }),
    (error: unknown) => {
      assert.ok(error instanceof ConditionFailedError && error instanceof RaftError);
      assert.deepEqual([error.code, error.applied], ["condition_failed", "no"]);
      assert.deepEqual([error.revision, text(error.current?.value)], [second.revision, "blue"]);
      return true;
    },
  );
  for (
    const condition of [
      ...[{ type: "none" }, { type: "present" }, { type: "value", value: bytes("blue") }] as const,
    ]
  ) {
    await store.put("color", "blue", { condition });
  }

  assert.equal((await store.increment("visits")).value, 1);
  const counted = await store.increment("visits", { amount: 4, timeoutMs: 20_000 });
  assert.deepEqual([counted.type, counted.value, counted.duplicate], ["increment", 5, false]);
  await assert.rejects(store.increment("color"), InvalidRequestError);

  const page = await store.list("", { limit: 1, withValues: false });
  assert.deepEqual([page.type, page.more, text(page.items[0]?.key)], ["list", true, "color"]);
  assert.ok(page.revision >= counted.revision && page.items[0]?.value.length === 0);
  const next = await store.list("", { after: "color", consistency: "stale", maxAgeMs: 60_000 });
  assert.deepEqual([next.more, text(next.items[0]?.value)], [false, "5"]);
  const keys: string[] = [];
  for await (const { key } of store.items()) keys.push(text(key));
  assert.deepEqual(keys, ["color", "visits"]);

  const dry = await store.deletePrefix("", { dryRun: true });
  assert.deepEqual([dry.type, dry.count], ["delete", 2]);
  const removed = await store.delete("color", { condition: { type: "present" } });
  assert.deepEqual([removed.count, removed.revision], [1, removed.index]);
  assert.equal((await store.delete("color")).count, 0);
  assert.equal((await store.deletePrefix("vis")).count, 1);
}

async function useLeases(store: KeyValueClient): Promise<void> {
  const lease: LeaseOutcome = await store.grantLease(600_000);
  assert.deepEqual([lease.ttlMs, lease.keyCount, lease.id], [600_000, 0, lease.revision]);
  assert.ok(lease.remainingMs > 0 && lease.remainingMs <= 600_000);
  await store.put("held", "yes", { lifetime: { type: "lease", leaseId: lease.id } });
  assert.equal((await store.keepLeaseAlive(lease.id)).keyCount, 1);
  const read = await store.lease(lease.id, { limit: 10 });
  assert.deepEqual([read.type, read.lease.id, read.more], ["lease", lease.id, false]);
  assert.deepEqual(read.items.map(({ key }) => text(key)), ["held"]);
  const ids: number[] = [];
  for await (const { id } of store.leases()) ids.push(id);
  assert.deepEqual(ids, [lease.id]);
  assert.equal((await store.revokeLease(lease.id)).count, 1);
  await assert.rejects(store.keepLeaseAlive(lease.id), (error: unknown) => {
    assert.ok(error instanceof LeaseNotFoundError);
    assert.deepEqual([error.code, error.leaseId], ["lease_not_found", lease.id]);
    return true;
  });
}

it("code written for the first release can still read and write keys and leases", {
  timeout: 60_000,
}, async () => {
  const dataPath = mkdtempSync(join(tmpdir(), "raft-released-"));
  const runtime = await detectRuntime();
  const stateMachine = new CountingStore();
  const node = await startNode(runtime, {
    nodeId: 1,
    dataPath,
    listen: { host: "127.0.0.1", port: 0 },
    formation: { kind: "bootstrap" },
    stateMachine,
  });
  await node.ready("leader");
  const client = new RaftClient(runtime, { endpoints: [node.address], timeoutMs: 30_000 });
  const recorder = new Recorder(client);
  await useKeys(new KeyValueClient(recorder));
  const session = await client.openSession();
  await useLeases(new KeyValueClient(session));
  await session.close();
  assert.ok(stateMachine.applied >= recorder.seen.filter((kind) => kind === "propose").length);
  assert.deepEqual([stateMachine.keyCount, stateMachine.leaseCount], [0, 0]);
  assert.deepEqual([node.readings().keys, node.readings().leases], [0, 0]);
  client.close();
  await node.stop();
  rmSync(dataPath, { recursive: true });
});
