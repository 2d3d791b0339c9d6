/**
 * Deploys an edited handler to two simulated servers with a witness, and then rolls it back. The
 * acknowledged values must survive, and the previous code alone must restore health.
 */
import assert from "node:assert/strict";
import { RefusedError } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { TypedWorld } from "../../core/driver/apply/typed_world.ts";
import { TYPED, typedMachine } from "../../cli/cluster/advice_world.ts";

/**
 * - `rolling`: both servers get the edit, one after the other.
 * - `rollback`: only the first server gets it.
 * - `together`: the second server stops before the first is back.
 * - `alone`: like `together`, but the second server returns only with the rollback.
 * - `live`: like `rolling`, but the first server already has the edit when the commands arrive.
 */
export const DEPLOYMENTS = ["rolling", "rollback", "together", "alone", "live"] as const;

const EDITED = typedMachine(() => 2);

/** Checks that the leader refuses a command, because its only peer is stuck at a hash. */
function assertRefused(command: Promise<void>): Promise<void> {
  return assert.rejects(
    command,
    (error) => error instanceof RefusedError && error.reasonCode === "node_stuck",
  );
}

export async function runWitnessEdit(
  seed: number,
  deployment: typeof DEPLOYMENTS[number],
): Promise<void> {
  const prng = new Prng(seed).fork(deployment);
  const world = new TypedWorld(seed);
  const crash = (id: number): void => world.host(id).crash(prng.pick(["kill", "power_loss"]));
  await world.formWithWitness(`${TYPED} ${prng.pick(["", "--handler-timeout 0s"])}`);
  for (let round = prng.range(0, 3); round > 0; round -= 1) {
    await world.exec(`transfer ${prng.pick([1, 2])}`);
    await world.command("count");
    if (prng.chance(0.5)) await world.exec(`snapshot trigger ${prng.pick([1, 2])}`);
  }
  const [first, second] = prng.pick([[1, 2], [2, 1]] as const);
  crash(first);
  await world.command("count");
  if (deployment === "live") await world.deployAll(EDITED, [first]);
  const isAlone = deployment === "together" || deployment === "alone";
  const acknowledged: number[] = [];
  for (let left = prng.range(1, 3); left > 0; left -= 1) {
    const isPeerStuck = deployment === "live" && acknowledged.length > 0;
    if (isPeerStuck) {
      await assertRefused(world.command("store"));
    } else {
      await world.command("store");
      acknowledged.push(1);
    }
  }

  const assertNoOtherValues = async (): Promise<void> => {
    for (const id of [first, second]) {
      const values = await world.valuesAt(id);
      if (!(values instanceof Error)) assert.deepEqual(values, acknowledged, `node ${id}`);
    }
  };
  if (isAlone) crash(second);
  if (deployment !== "live") await world.deployAll(EDITED, [first]);
  if (!isAlone && prng.chance(0.5)) await assertRefused(world.command("count"));
  await assertNoOtherValues();
  if (deployment !== "rollback" && deployment !== "alone") {
    for (const id of [second, prng.pick([1, 2, 3])]) {
      crash(id);
      await world.deployAll(EDITED, [id]);
      await assertNoOtherValues();
    }
  }

  const orders = deployment === "alone" ? [[[1, 2]], [[first], [second]]] : [[[1, 2]], [[1], [2]]];
  for (const ids of deployment === "rollback" ? [[first]] : prng.pick(orders)) {
    await world.deployAll(typedMachine(), ids);
    await assertNoOtherValues();
  }
  await world.exec("wait healthy -t 20s");
  await world.exec(`transfer ${first}`);
  await world.command("store");
  await world.exec(`snapshot trigger ${first}`);
  for (const id of [1, 2]) assert.deepEqual(await world.valuesAt(id), [...acknowledged, 1]);
}
