/**
 * Checks that a client rejects an endpoint whose DNS name resolves to both clusters of a split
 * brain.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import { RaftClient } from "../../../client/raft_client.ts";
import { DeniedError } from "../../../base/errors.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { addressOn } from "../fleet/fleet_machine.ts";
import type { DisasterSite } from "./site.ts";

const NAME = "raft.example";

/**
 * Checks that a client refuses to write to a name that resolves to two clusters. The site must have
 * two clusters with a leader.
 */
export async function checkForkedName(site: DisasterSite): Promise<void> {
  const { fleet } = site.context;
  const hosts = site.liveClusters.map((history) => fleet.leaderOf(history)!.host);
  const booted = fleet.world.addMachine("client").boot();
  const { network } = booted;
  const lookUp = (host: string): Promise<string[]> =>
    Promise.resolve(host === NAME ? hosts : [host]);
  const runtime: Runtime = {
    ...booted,
    network: {
      ...network,
      // Like a real connection attempt, use only the first resolved address.
      connect: (options) =>
        network.connect(options.host === NAME ? { ...options, host: hosts[0]! } : options),
      routes: { lookUp, lookUpOwn: lookUp, sourceFor: () => Promise.resolve(null) },
    },
  };
  const client = new RaftClient({ runtime, endpoints: [addressOn(NAME)] });
  try {
    await site.runUntilSettled(new KeyValueClient(client).put("forked", "value"));
  } catch (error) {
    if (error instanceof DeniedError) return;
    throw error;
  } finally {
    client.close();
  }
  throw new PropertyViolation("Forked name", `a client writes to one of ${hosts.join(" and ")}`);
}
