/**
 * A client that can reach every host, and repeatedly writes one key at a low rate.
 *
 * @module
 */
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../../src/client/raft_client.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { isExpectedError } from "../../../../src/tools/simulator/expected_error.ts";
import type { SimulatedFleet } from "../../../../src/tools/simulator/fleet/simulated_fleet.ts";

const PAUSE_MS_MAX = 2_000;
const TIMEOUT_MS = 4_000;

export class SteadyWriter {
  valueBytes = 8;
  acknowledgedCount = 0;
  /** Send time of the last acknowledged write, or -1 if there is none. */
  lastSentAtMs = -1;

  constructor(fleet: SimulatedFleet) {
    this.#run(fleet).catch(fleet.onError);
  }

  async #run(fleet: SimulatedFleet): Promise<void> {
    const runtime = fleet.world.addMachine("writer").boot();
    const prng = fleet.world.prng.fork("writer");
    const endpoints = fleet.machines.map(({ address }) => address);
    const store = new KeyValueClient(new RaftClient({ runtime, endpoints, timeoutMs: TIMEOUT_MS }));
    for (;;) {
      const sentAtMs = fleet.nowMs;
      try {
        await store.put("key", new Uint8Array(this.valueBytes));
        this.lastSentAtMs = sentAtMs;
        this.acknowledgedCount += 1;
      } catch (error) {
        if (!isExpectedError(error)) throw error;
      }
      await sleep(runtime.clock, prng.range(1, PAUSE_MS_MAX));
    }
  }
}
