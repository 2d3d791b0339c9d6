/**
 * A whole node, in a simulated world, with a stranger at its port: whatever a client sends, the
 * node lives, and serves the others.
 *
 * @module
 */
import assert from "node:assert/strict";
import { getUint32, joinBytes } from "../../src/base/bytes.ts";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../src/client/raft_client.ts";

import { RaftError } from "../../src/base/errors.ts";
import { PropertyViolation } from "../../src/tools/simulator/checkers/raft_properties.ts";
import { FORMAT_MAX } from "../../src/base/types.ts";
import type { ClientMessage } from "../../src/core/wire/messages/client_messages.ts";
import {
  encodeKvCommand,
  encodeKvQuery,
  encodeKvWatch,
} from "../../src/core/wire/messages/kv_codec.ts";
import { encodePeerMessage } from "../../src/core/wire/messages/peer_codec.ts";
import { ScriptedCluster } from "../client/scripted_node.ts";
import { ClusterWorld } from "../server/node/cluster_world.ts";
import {
  clientMessages,
  encodeClient,
  hello,
  kvCommands,
  kvQueries,
  kvWatches,
} from "../core/wire/wire_samples.ts";
import type { Target } from "./fuzzer.ts";
import { peerFrames, repairFrame } from "./wire_targets.ts";

const PORT = 7238;

/** How long a client waits for an answer. */
const CLIENT_PATIENCE_MS = 500;

/** How long the node has for what came, in milliseconds of virtual time. */
const WORK_MS = 300;

const clientHello = encodeClient({
  type: "hello",
  hello: {
    ...hello,
    role: "client",
    clusterId: "",
    clusterName: "",
    nodeId: 0,
    instanceId: "",
    address: "",
    protocolMin: 1,
    protocolMax: 1,
    targetNodeId: 0,
    forwarding: "none",
    formatMax: FORMAT_MAX,
  },
});
const put = encodeKvCommand(kvCommands[0]!);

/** Makes each frame of a stream right. */
function repairStream(input: Uint8Array): Uint8Array {
  const frames: Uint8Array[] = [];
  for (let start = 0; start + 24 <= input.length;) {
    const end = Math.min(input.length, start + 8 + 8 * getUint32(input, start + 4));
    const frame = repairFrame(input.subarray(start, Math.max(end, start + 24)));
    frames.push(frame);
    start += frame.length;
  }
  return joinBytes(frames);
}

/** Sends bytes to the first node of a cluster, and looks at what becomes of it. */
async function feed(world: ClusterWorld, input: Uint8Array): Promise<void> {
  const { scheduler } = world.world;
  const { network } = world.world.addMachine("stranger").boot();
  const host = world.node(1).machine.name;
  const stream = await world.settle(network.connect({ host, port: PORT, timeoutMs: 1_000 }));
  assert.ok(!(stream instanceof Error), String(stream));
  stream.start({ data: () => {}, closed: () => {} });
  stream.write(input);
  await scheduler.run({ untilMs: scheduler.nowMs + WORK_MS });
  for (const defect of world.cluster.defects) {
    // Nodes believe each other: that a state differs, and that the last term there is has begun.
    const isBelieved = defect instanceof PropertyViolation || String(defect).includes(`${2 ** 53}`);
    if (!isBelieved) throw defect;
  }
}

/** Takes the third node away, and says hello in its name. */
function helloOfThird(world: ClusterWorld): Uint8Array {
  const third = world.node(3);
  const { clusterId, address } = third.running!;
  const { instanceId } = third.rules;
  world.cluster.crash(third, "kill");
  const named = { clusterId, clusterName: "", nodeId: 3, instanceId: instanceId!, address };
  const value = { ...hello, ...named, targetNodeId: 1, formatMax: FORMAT_MAX };
  return encodePeerMessage({ type: "hello", hello: value });
}

/** What clients ask for, but for other members: without them nobody could serve. */
const requestTypes = [
  ...["propose", "query", "status", "triggerSnapshot", "openSnapshot", "readSnapshot"],
  ...["watch", "cancelWatch", "events", "readBlackBox", "transferLeadership"],
];
const requests = clientMessages.filter(({ type }) => requestTypes.includes(type));
const commandId = new Uint8Array(16).fill(1);

const conversations: readonly (readonly ClientMessage[])[] = [
  requests,
  // The last one is none that clients send.
  [...requests.slice(0, 2), clientMessages.find(({ type }) => type === "statusAnswer")!],
  kvCommands.map((command, i) => ({
    type: "propose",
    requestId: i,
    commandId: commandId.map((byte, at) => at < 6 ? 0 : byte + i),
    command: encodeKvCommand(command),
  })),
  kvQueries.map((query, requestId) => ({
    type: "query",
    requestId,
    consistency: "linearizable",
    maxAgeMs: 0,
    query: encodeKvQuery(query),
  })),
  kvWatches.map((watch, requestId) => ({
    type: "watch",
    requestId,
    consistency: "linearizable",
    maxAgeMs: 0,
    watch: encodeKvWatch(watch),
  })),
];

/** What nodes answer, to the first requests of a connection. */
const answers = clientMessages.flatMap((message) =>
  /answer|snapshot(Opened|Data)/i.test(message.type)
    ? [1, 2, 3].map((requestId) => encodeClient({ ...message, requestId } as ClientMessage))
    : []
);

/** Has a client ask a node that answers everything with the same bytes. */
async function answerWith(input: Uint8Array): Promise<void> {
  const cluster = await ScriptedCluster.start(1);
  cluster.node(1).script = ({ stream }) => {
    stream.write(input);
    return true;
  };
  const client = new RaftClient({
    runtime: cluster.runtime,
    endpoints: cluster.endpoints,
    timeoutMs: CLIENT_PATIENCE_MS,
  });
  const store = new KeyValueClient(client);
  const watch = store.watch("key");
  const asked = [store.put("key", "value"), store.getItem("key"), client.status(), watch.next()];
  const failures = asked.map((answer) => answer.then(() => null, (error: unknown) => error));
  await cluster.run(2 * CLIENT_PATIENCE_MS);
  watch.close();
  client.close();
  for (const error of await cluster.settle(Promise.all(failures))) {
    if (error !== null && !(error instanceof RaftError)) throw error;
  }
}

export const nodeTargets: readonly Target[] = [
  {
    name: "node",
    samples: () =>
      conversations.map((messages) => joinBytes([clientHello, ...messages.map(encodeClient)])),
    repair: repairStream,
    read: async (input) => {
      const world = new ClusterWorld(1, { nodeCount: 1 });
      await world.propose(put);
      await feed(world, input);
      await world.propose(put);
      assert.equal(world.node(1).lastError, null, "the node has not stopped");
    },
    refusals: [],
    share: 0.05,
    fixedBytes: 64 * 1024 * 1024,
  },
  {
    name: "node-of-peers",
    samples: () => {
      const messages = peerFrames.slice(2);
      return [messages, messages.toReversed()].map(joinBytes);
    },
    repair: repairStream,
    read: async (input) => {
      const world = new ClusterWorld(1, { nodeCount: 3 });
      await world.propose(put);
      await feed(world, joinBytes([helloOfThird(world), input]));
    },
    refusals: [],
    share: 0.02,
    fixedBytes: 64 * 1024 * 1024,
  },
  {
    name: "client",
    samples: () => [joinBytes(answers), ...answers],
    repair: repairStream,
    read: answerWith,
    refusals: [],
    share: 0.1,
    fixedBytes: 64 * 1024 * 1024,
  },
];
