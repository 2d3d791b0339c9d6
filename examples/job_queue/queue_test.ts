/**
 * Tests the job queue with the state machine contract tests from the `raft` package.
 *
 * Usage: npx tsx --test job_queue/queue_test.ts (or deno test -A, or bun test)
 */
import { stateMachineContract } from "raft/testing/state_machine_contract";
import { queue } from "./queue.ts";

stateMachineContract({
  name: "job queue",
  createMachine: queue,
  createCommand: (prng) =>
    prng.pick([
      queue.encode.add(`https://example.com/${prng.range(0, 1_000)}`),
      queue.encode.take(prng.range(1, 100)),
      queue.encode.finish({ id: prng.range(1, 300), tries: 1, result: "HTTP 200" }),
    ]),
  queries: [queue.encode.list()],
});
