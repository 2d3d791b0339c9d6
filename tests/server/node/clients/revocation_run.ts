/**
 * Simulates a revocation beside a member that lags, and then catches up. It checks these guarantees:
 *
 * - No write or linearizable read that the revoked client starts afterwards succeeds, on any port.
 * - No such write is applied, even after the client has given up.
 * - The member's own client can still write, for example to free space.
 * - After the member has caught up, it serves the other clients again.
 */
import assert from "node:assert/strict";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { sendRevocations } from "../../../../src/client/proposer.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { credentialIdOf, PORTS, TlsWorld, WITNESS } from "./tls_world.ts";

const LAGS = ["none", "full_disk", "slow_disk", "partition"] as const;

/** The leader sends a follower fewer unacknowledged messages than this. */
const BALLAST_WRITES = 300;

const HTTP_REQUESTS = [
  { port: PORTS.api, line: "PUT /v1/kv/a", body: "stolen" },
  { port: PORTS.api, line: "GET /v1/kv/a" },
  { port: PORTS.api, line: "POST /v1/locks/l?lease=LEASE" },
  { port: PORTS.etcd, line: "POST /v3/kv/put", body: '{"key":"YQ==","value":"MQ=="}' },
  { port: PORTS.etcd, line: "POST /v3/kv/range", body: '{"key":"YQ=="}' },
];

/** Returns a function that lets the follower catch up. */
async function makeFollowerLag(world: TlsWorld, lag: (typeof LAGS)[number]): Promise<() => void> {
  const host = `node-${world.follower}`;
  const { disk } = world.world.machines.find(({ name }) => name === host)!;
  const healthy = { ...disk.faults };
  const others = [world.leader, WITNESS].map((id) => `node-${id}`);
  if (lag === "partition") world.world.network.cut({ from: others, to: [host] });
  if (lag === "full_disk") disk.faults.capacityBytes = disk.usedBytes;
  if (lag === "slow_disk") {
    disk.faults.syncLatency = { minMs: 8_000, typicalMs: 8_000, tailChance: 0, tailMs: 0 };
  }
  if (lag.endsWith("disk")) {
    const { store } = world;
    await world.settle(store.put("ballast", "x".repeat(200_000), { timeoutMs: 30_000 }));
    for (let at = 0; at < BALLAST_WRITES; at += 1) await world.settle(store.put("ballast", "x"));
  }
  return () => {
    Object.assign(disk.faults, healthy);
    world.world.network.mend({ from: others, to: [host] });
  };
}

/** Rejects if a guarantee is violated. */
export async function runRevocation(seed: number): Promise<void> {
  const prng = new Prng(seed).fork("revocation");
  const world = await TlsWorld.open(undefined, seed);
  const { leader, follower, store } = world;
  const role = prng.pick(["writer", "operator"] as const);
  const client = world.clientAt(follower, "eve", role);
  const eve = new KeyValueClient(client);
  await world.settle(eve.put("a", "original"));
  const ann = new KeyValueClient(world.clientAt(follower, "ann", "writer"));
  await world.settle(ann.put("b", "0"));
  const lease = await world.settle(eve.grantLease(600_000));
  const lockChanges = store.watchPrefix("l/");
  await world.settle(lockChanges.ready());
  const lag = prng.pick(LAGS);
  const catchUp = await makeFollowerLag(world, lag);

  const entry = { id: credentialIdOf("eve"), name: "eve", source: "" };
  const operator = world.clientAt(leader, "root", "operator");
  await world.settle(operator[sendRevocations]({ add: [entry], remove: [] }, {}));

  const attempts: (() => Promise<unknown>)[] = [
    () => eve.put("a", "stolen"),
    () => eve.get("a"),
    () => client[sendRevocations]({ add: [], remove: [entry] }, {}),
    ...HTTP_REQUESTS.map((request) => async () => {
      const sent = { ...request, line: request.line.replace("LEASE", String(lease.id)) };
      assert.match(await world.http(world.client("eve", role), follower, sent), /^HTTP\S+ 2/);
    }),
  ];
  const succeeded: number[] = [];
  const started: Promise<unknown>[] = [];
  const attemptCount = prng.range(4, 12);
  for (let count = 0; count < attemptCount; count += 1) {
    const at = prng.range(0, attempts.length - 1);
    started.push(attempts[at]!().then(() => succeeded.push(at), () => {}));
    await world.pass(prng.range(0, prng.pick([1, 50, 1_000])));
  }
  if (lag === "full_disk") {
    await world.settle(new KeyValueClient(world.node(follower).client).delete("ballast"));
  }
  catchUp();
  await world.settle(Promise.all(started));
  assert.deepEqual(succeeded, [], `the revoked client was served beside the lag "${lag}"`);

  await world.settle(ann.put("b", "1", { timeoutMs: 50_000 }));
  const { revision } = await world.settle(store.put("l/end", ""));
  const { value: firstChange } = await world.settle(lockChanges.next());
  assert.equal(
    firstChange?.revision,
    revision,
    "the revoked client has joined the queue of a lock",
  );
  assert.equal(await world.settle(store.getText("a")), "original");
  assert.deepEqual(await world.settle(operator[sendRevocations]({ add: [], remove: [] }, {})), [
    entry,
  ]);
}
