/** An aborted request fails immediately and reports whether it may have been applied. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { requestReportOf } from "../../src/client/pending/request_report.ts";
import type { RaftClient } from "../../src/client/raft_client.ts";
import type { RequestOptions } from "../../src/client/raft_client.ts";
import { AbortedError } from "../../src/base/errors.ts";
import type { ProposeRequest } from "../../src/wire/messages/client_messages.ts";
import { ScriptedCluster } from "./scripted_node.ts";

const COMMAND = new Uint8Array([1, 2, 3]);
const REMOVE = { action: "remove", id: 3, address: "", instanceId: "" } as const;

/** An AbortController that counts the listeners on its signal. */
class CountedAbort extends AbortController {
  listenerCount = 0;

  constructor() {
    super();
    const { signal } = this;
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    signal.addEventListener = (...args: Parameters<typeof add>) => {
      this.listenerCount++;
      add(...args);
    };
    signal.removeEventListener = (...args: Parameters<typeof remove>) => {
      this.listenerCount--;
      remove(...args);
    };
  }
}

/** Starts a cluster that responds only to status requests, and a connected client. */
async function startSilent(): Promise<{ cluster: ScriptedCluster; client: RaftClient }> {
  const { cluster, client } = await ScriptedCluster.withClient();
  await cluster.settle(client.propose(COMMAND));
  for (const node of cluster.nodes) node.script = ({ request }) => request.type !== "status";
  return { cluster, client };
}

type Send = (client: RaftClient, options: RequestOptions) => Promise<unknown>;

/** Each request method, with the expected `applied` value if it is aborted after sending. */
const REQUESTS: readonly [string, AbortedError["applied"], Send][] = [
  ["propose", "unknown", (client, options) => client.propose(COMMAND, options)],
  ["openSession", "unknown", (client, options) => client.openSession(options)],
  ["changeMembership", "unknown", (client, options) => client.changeMembership([REMOVE], options)],
  ["transferLeadership", "unknown", (client, options) => client.transferLeadership(options)],
  ["triggerSnapshot", "unknown", (client, options) => client.triggerSnapshot(options)],
  ["query", "no", (client, options) => client.query(COMMAND, options)],
  ["openSnapshot", "no", (client, options) => client.openSnapshot(options)],
  ["statusOfAll", "no", (client, options) => client.statusOfAll(options)],
  ["leader", "no", (client, options) => client.leader(options)],
];

describe("an aborted signal", () => {
  for (const [name, applied, send] of REQUESTS) {
    it(`rejects ${name} immediately and removes the listener`, async () => {
      const { cluster, client } = await startSilent();
      const isStatus = name === "leader" || name === "statusOfAll";
      if (isStatus) { for (const node of cluster.nodes) node.script = () => true; }
      const abort = new CountedAbort();
      const sent = send(client, { signal: abort.signal });
      sent.catch(() => {});
      await cluster.run(100);
      const why = new Error("the user left");
      abort.abort(why);
      const error = await cluster.rejection(sent, 0);
      assert.ok(error instanceof AbortedError, String(error));
      assert.deepEqual([error.name, error.applied, error.reason], ["AbortError", applied, why]);
      assert.equal(abort.listenerCount, 0);
      client.close();
    });

    it(`stops ${name} from connecting or sending`, async () => {
      const { cluster, client } = await ScriptedCluster.withClient();
      const error = await cluster.rejection(send(client, { signal: AbortSignal.abort() }), 0);
      assert.ok(error instanceof AbortedError);
      assert.equal(error.applied, "no");
      await cluster.run(1_000);
      assert.deepEqual(cluster.nodes.flatMap(({ hellos }) => hellos), []);
    });
  }

  it("reports a command that was waiting for a leader as not applied", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.leaderId = 0;
    const abort = new AbortController();
    const waiting = client.propose(COMMAND, { signal: abort.signal });
    waiting.catch(() => {});
    await cluster.run(500);
    abort.abort();
    const error = await cluster.rejection(waiting, 0);
    assert.equal((error as AbortedError).applied, "no");
    cluster.leaderId = 1;
    await cluster.run(5_000);
    assert.equal(cluster.applied.length, 0);
  });

  it("rejects the proposal with an error that carries the command id, so that a retry with that id is deduplicated", async () => {
    const { cluster, client } = await startSilent();
    const abort = new AbortController();
    const sent = client.propose(COMMAND, { signal: abort.signal });
    await cluster.run(100);
    abort.abort();
    const { commandId } = requestReportOf(await cluster.rejection(sent, 0))!;
    const [, taken] = cluster.node(1).received("propose");
    taken!.reply(cluster.apply(taken!.request as ProposeRequest));
    for (const node of cluster.nodes) node.script = null;
    const outcome = await cluster.settle(client.propose(COMMAND, { commandId: commandId! }));
    assert.equal(outcome.duplicate, true);
    client.close();
  });

  it("rejects all requests that share it, using one listener", async () => {
    const { cluster, client } = await startSilent();
    const abort = new CountedAbort();
    const { signal } = abort;
    const sent = Array.from({ length: 100 }, () => client.query(COMMAND, { signal }));
    const ended = Promise.allSettled(sent);
    await cluster.run(100);
    assert.equal(abort.listenerCount, 1);
    cluster.node(1).exchanges.at(-1)!.reply({
      type: "queryAnswer",
      servedBy: 1,
      index: 1,
      ageMs: 0,
      result: COMMAND,
    });
    await cluster.run(100);
    abort.abort();
    const outcomes = await cluster.settle(ended, 0);
    assert.equal(outcomes.filter(({ status }) => status === "rejected").length, 99);
    assert.equal(abort.listenerCount, 0);
    client.close();
  });
});
