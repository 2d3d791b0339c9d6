/** A pair of typed servers whose correct server is down while the other runs edited code. */
import { type AdviceWorld, TYPED, typedMachine } from "../../../tools/cli/cluster/advice_world.ts";

/** The log keeps 50 entries for an unreachable server. */
const SHORT_LOG = "--snapshot-every 5 --trailing-entries 0 --segment-bytes 64KiB";

/**
 * The leader acknowledges the value 1, and is cut off before its write hash reaches the log. It records
 * that hash in its directory, and is then killed.
 */
export async function storeWithoutRange(world: AdviceWorld, leader = 1): Promise<void> {
  const client = world.typedClient();
  await world.settle(client.count());
  await world.pass(2_000);
  await world.settle(client.store());
  world.cut(leader, ...[1, 2, 3].filter((id) => id !== leader));
  await world.pass(2_000);
  world.kill(leader);
  world.world.network.reset({ hosts: [`node-${leader}`] });
  world.world.network.mendAll();
}

/** Node 1 stores the value 1 and stops. Node 2 stores 2 instead, and then applies `count` commands. */
export async function outliveLeader(world: AdviceWorld, count: number): Promise<void> {
  await world.formWithWitness(`${TYPED} ${SHORT_LOG}`, "8MiB");
  const client = world.typedClient();
  const options = { timeoutMs: 20_000 };
  world.kill(2);
  await storeWithoutRange(world);
  world.definitions.set(2, typedMachine(() => 2));
  world.up(2);
  for (let done = 0; done < count; done += 1) await world.settle(client.count(options));
}

/** Enough commands to fill a log segment, which is the unit of compaction. */
export const BEYOND_LOG = 600;
