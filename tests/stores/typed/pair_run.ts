/**
 * Simulates two servers and a witness, whose leader puts its write hashes into the log. A server
 * with an edited handler must halt even if it is alone, and a harmless edit must never halt one.
 */
import assert from "node:assert/strict";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { TypedWorld } from "../../core/driver/apply/typed_world.ts";
import { JOIN, TYPED, typedMachine } from "../../cli/cluster/advice_world.ts";

export const ENDINGS = ["crash", "stop", "stop under load"] as const;

const ROUNDS = 3;
const WRITERS = 4;

/** Node 2 is down while node 1 acknowledges writes. It returns alone, with an edited handler. */
export async function runLoneEdit(
  seed: number,
  ending: typeof ENDINGS[number],
): Promise<TypedWorld> {
  const prng = new Prng(seed).fork(ending);
  const world = new TypedWorld(seed);
  await world.formWithWitness(TYPED, "8MiB");
  if (prng.chance(0.5)) await world.exec("snapshot trigger 2");
  world.kill(2);
  await world.command("count");
  const client = world.typedClient();
  let acknowledged = 0;
  const store = () => client.store({ timeoutMs: 2_000 }).then(() => acknowledged += 1);
  await world.settle(store());
  if (ending === "crash") {
    world.host(1).crash(prng.pick(["kill", "power_loss"]));
  } else {
    const writers = Array.from({ length: ending === "stop" ? 0 : WRITERS }, async () => {
      for (;;) await store();
    });
    const ended = Promise.allSettled(writers);
    await world.pass(prng.range(0, 50));
    await world.stop(1);
    await world.settle(ended);
  }
  // The edit changes only the last acknowledged write.
  let calls = 0;
  await world.deployAll(typedMachine(() => (calls += 1) === acknowledged ? 2 : 1), [2]);
  assert.ok(await world.valuesAt(2) instanceof Error, "the edited server has responded");
  return world;
}

/** Makes node 1 the only member of a new cluster, and adds an empty server and witness. */
async function rebuildCluster(world: TypedWorld, way: string, flags: string): Promise<void> {
  await world.exec("transfer 1");
  if (way === "restore") await world.execOn(1, "snapshot save FILE");
  world.kill(1, 2, 3);
  for (const id of way === "restore" ? [1, 2, 3] : [2, 3]) await world.rename(id, "data", "old");
  if (way === "restore") await world.execOn(1, "snapshot restore FILE --data data --id 1");
  else await world.recover(1);
  world.up(1, `--id 1 ${flags}`);
  for (const id of [2, 3]) {
    world.up(id, `--id ${id} ${JOIN} ${id === 3 ? "--witness" : flags}`);
    await world.exec(`wait healthy --voters ${id} -t 25s`);
  }
}

export async function runHarmlessEdits(seed: number): Promise<void> {
  const prng = new Prng(seed).fork("harmless");
  const world = new TypedWorld(seed);
  const flags = `${TYPED} ${prng.pick(["", "--snapshot-every 7 --trailing-entries 0"])}`;
  await world.formWithWitness(flags, "8MiB");
  const expected: number[] = [];
  const write = async (): Promise<void> => {
    const client = world.typedClient();
    for (let count = prng.range(1, 6); count > 0; count -= 1) {
      await world.settle(client.store());
      expected.push(1);
      await world.pass(prng.pick([0, 0, 100, 400]));
    }
  };
  const end = async (id: number): Promise<void> => {
    if (prng.chance(0.4)) await world.stop(id);
    else world.host(id).crash(prng.pick(["kill", "power_loss"]));
  };
  const rebuildRound = prng.range(0, ROUNDS - 1);
  for (let round = 0; round < ROUNDS; round += 1) {
    const [first, second] = prng.pick([[1, 2], [2, 1]] as const);
    await write();
    if (round === rebuildRound) {
      await rebuildCluster(world, prng.pick(["restore", "recover"]), flags);
    }
    if (prng.chance(0.4)) await world.exec(`snapshot trigger ${prng.pick([1, 2])}`);
    if (prng.chance(0.4)) await world.exec(`transfer ${prng.pick([1, 2])}`);
    await end(first);
    await write();
    const isAlone = prng.chance(0.5);
    if (isAlone) await end(second);
    // Each call creates new handlers with the same results.
    await world.deployAll(typedMachine(), [first]);
    assert.deepEqual(await world.valuesAt(first), expected, `node ${first} in round ${round}`);
    if (isAlone) await world.deploy(second, typedMachine());
    await world.exec("wait healthy -t 25s");
  }
  for (const id of [1, 2]) assert.deepEqual(await world.valuesAt(id), expected);
}
