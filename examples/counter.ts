/**
 * A counter that is replicated on three nodes. You can add to it on any node, and you can kill and
 * restart any one node without losing the total.
 *
 * Usage: npx tsx counter.ts 1 127.0.0.1:7101 127.0.0.1:7102 127.0.0.1:7103
 *
 * The first argument is the node id. Run the same command with the ids 2 and 3 in two more
 * terminals. Then type a number in any terminal to add it to the counter.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { joinChunks, Raft, type StateMachine } from "raft";

const encode = (value: number) => new TextEncoder().encode(String(value));
const decode = (bytes: Uint8Array) => Number(new TextDecoder().decode(bytes));

class Counter implements StateMachine {
  #total = 0;
  apply(command: Uint8Array) {
    const amount = decode(command);
    if (Number.isSafeInteger(amount)) this.#total += amount;
    return this.query();
  }
  query() {
    return encode(this.#total);
  }
  *takeSnapshot() {
    yield this.query();
  }
  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
    this.#total = JSON.parse(new TextDecoder().decode(await joinChunks(chunks)));
  }
}

/** Timeout for each request to the cluster. */
const timeoutMs = Number(process.env["TIMEOUT_MS"] ?? 5_000);
const [id = "1", ...nodes] = process.argv.slice(2);
const raft = await Raft.start({
  nodeId: Number(id),
  dataPath: `counter-data/${id}`,
  formation: { kind: "peers", peers: nodes.map((address, i) => ({ id: i + 1, address })) },
  stateMachine: new Counter(),
});
console.log("waiting for the other nodes");
await raft.ready();
console.log("add:");
const lines = createInterface({ input: process.stdin });
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => lines.close());
for await (const line of lines) {
  await raft.client.propose(encode(Number(line)), { timeoutMs }).then(
    ({ result }) => console.log("total:", decode(result)),
    (error) => console.error(`${error.message} (applied: ${error.applied})`),
  );
}
await raft.stop();
