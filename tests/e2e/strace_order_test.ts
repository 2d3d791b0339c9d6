/** A client must get its response only after the entry is durable on a majority. */
import assert from "node:assert/strict";
import { documentOf } from "./kit/run_raft.ts";
import { Strace, straceSkip, type SystemCall } from "./kit/strace.ts";
import { describeCluster } from "./kit/test_cluster.ts";

const PUTS = 6;
const KEY = "traced-key";

const CALLS = "fdatasync,fsync,write,writev,pwrite64,pwritev,sendto,sendmsg";
const sends = new Set(["sendto", "sendmsg", "write", "writev"]);

/** Returns a call's descriptor with its path, such as `9</data/1/log/1.segment>`. */
function descriptorOf(call: SystemCall): string {
  return /^\d+<[^>]*>+/.exec(call.arguments)?.[0] ?? "";
}

/** Returns the time, in seconds, at which this value was durable on a node, or Infinity. */
function durableAt(calls: readonly SystemCall[], value: string): number {
  const written = calls.find((call) =>
    /^pwrite/.test(call.name) && call.arguments.includes(value) &&
    descriptorOf(call).includes(".segment")
  );
  if (written === undefined) return Infinity;
  const synced = calls.find((call) =>
    call.name === "fdatasync" && descriptorOf(call) === descriptorOf(written) &&
    call.startSeconds >= written.endSeconds && call.result === 0
  );
  return synced?.endSeconds ?? Infinity;
}

describeCluster({ name: "strace: order", isPlain: true, skip: straceSkip }, (clusterIt) => {
  clusterIt("syncs the entry on a majority before it responds", async (cluster) => {
    const traces = await Promise.all(
      cluster.nodes.map((node) => Strace.attach(node, { calls: CALLS })),
    );
    const values = Array.from({ length: PUTS }, () => crypto.randomUUID());
    for (const [number, value] of values.entries()) {
      // The response contains the previous value, which identifies it in the trace.
      const words = ["put", KEY, value, "--previous", "-o", "json"];
      const { previous } = documentOf(await cluster.run(words));
      assert.equal(previous?.value, values[number - 1]);
    }
    await Promise.all(traces.map((trace) => trace.detach()));

    const calls = traces.map((trace) => trace.calls);
    // Search all nodes: another node may respond if the client found the leader slow.
    const sent = calls.flat().filter(({ name }) => sends.has(name))
      .sort((one, other) => one.startSeconds - other.startSeconds);
    for (const [number, value] of values.entries()) {
      const before = values[number - 1];
      if (before === undefined) continue;
      const durable = calls.map((ofNode) => durableAt(ofNode, value));
      const begun = Math.min(
        ...calls.flat().filter((call) => call.arguments.includes(value))
          .map(({ startSeconds }) => startSeconds),
      );
      const answer = sent.find((call) =>
        call.startSeconds > begun && call.arguments.includes(before) &&
        !call.arguments.includes(KEY)
      );
      assert(answer !== undefined, `The response to put ${number} is not in the trace`);
      const inTime = durable.filter((seconds) => seconds <= answer.startSeconds);
      const delays = durable.map((seconds) => Math.round((answer.startSeconds - seconds) * 1e6));
      assert(
        inTime.length >= 2,
        `Put ${number}: µs from the sync on each node to the response: ${delays}`,
      );
    }
  });
});
