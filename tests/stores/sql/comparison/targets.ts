/** Two ways to run the streams of the comparison: cheaply on bare processes, and on a cluster. */
import { join } from "node:path";
import { Raft } from "../../../../mod.ts";
import { sqlFetch } from "../../../../src/server/sql/sql_fetch.ts";
import { sqlStore } from "../../../../src/server/sql/sql_store.ts";
import type { SqlMachine } from "../../../../src/stores/sql/sql_machine.ts";
import { eventually } from "../../../e2e/kit/eventually.ts";
import { type Child, execute, type Json } from "../sqlite/child_kit.ts";

/** Sends one request, and returns its results. A string stands for an `execute` request. */
export type Send = (requests: readonly unknown[]) => Promise<Json[]>;

export interface Target {
  openStream(): Send;
  changeLeader(): Promise<void> | void;
}

/** Like the scheduler, it moves a stream between the processes whenever the stream allows that. */
export function onProcesses(children: Child[]): Target {
  const versions = { statisticsVersion: 0, firstDataVersion: 0 };
  let streamCount = 0;
  return {
    openStream() {
      const stream = ++streamCount;
      let [session, requestCount] = ["", 0];
      let home: Child | null = null;
      return async (requests) => {
        const child = home ?? children[requestCount++ % 3 === 0 ? 0 : 1]!;
        const report = await child.run(requests, { stream, session, ...versions });
        home = report.stream === "detached" ? null : child;
        session = report.session;
        if (report.hasAnalyzed) versions.statisticsVersion += 1;
        return report.results;
      };
    },
    changeLeader() {
      children.reverse();
      versions.firstDataVersion += 1_000;
    },
  };
}

function observedStore(onFollowerReply: () => void): SqlMachine {
  const store = sqlStore() as SqlMachine;
  const create = store.createFollowerService.bind(store);
  const durations = { add: onFollowerReply };
  store.createFollowerService = (host) =>
    create({ ...host, counters: { ...host.counters, durations } });
  return store;
}

/** Sends every request through the follower. Resolves with the number that a follower has run. */
export async function withCluster(
  folder: string,
  test: (target: Target) => Promise<void>,
): Promise<number> {
  const wait = { timeoutMs: 60_000 };
  const nodes: Raft[] = [];
  let leader = 0;
  let followerReplies = 0;
  try {
    for (const nodeId of [1, 2]) {
      const node = await Raft.start({
        nodeId,
        dataPath: join(folder, `data-${nodeId}`),
        listen: "127.0.0.1:0",
        formation: nodeId === 1
          ? { kind: "bootstrap" }
          : { kind: "join", endpoints: [nodes[0]!.address], learner: false },
        segmentBytes: 1024 * 1024,
        electionTimeoutMs: 20_000,
        stateMachine: observedStore(() => followerReplies += 1),
      });
      nodes.push(node);
      await node.ready("leader", wait);
    }
    const look = () =>
      (nodes[1]!.status().role === "follower" && !nodes[0]!.status().joint) || null;
    await eventually({ what: "the second voter", look });
    await test({
      openStream() {
        let baton: string | null = null;
        return async (list) => {
          const requests = list.map((item) => typeof item === "string" ? execute(item) : item);
          const init = { method: "POST", body: JSON.stringify({ baton, requests }) };
          const response = await sqlFetch(nodes[1 - leader]!)("http://raft/v3/pipeline", init);
          const reply: Json = await response.json();
          baton = reply.baton;
          return reply.results;
        };
      },
      async changeLeader() {
        await nodes[leader]!.transferLeadership(wait);
        leader = 1 - leader;
      },
    });
    return followerReplies;
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
}
