/**
 * The tour of `raft demo`, a fixed sequence of steps on a local cluster.
 *
 * The tour starts the nodes, writes keys and reads through every server. It kills the leader,
 * verifies that no data was lost, and restarts the killed node. Finally it transfers leadership,
 * adds a node and removes that node again. Each step prints the result that it actually observed.
 *
 * A witness adds three steps: it gets its vote, it stores entries for the killed leader, and it
 * becomes idle again.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import type { Leader } from "../../../client/operations/leader_operation.ts";
import { formatSize } from "../../../base/text/units.ts";
import { RaftError } from "../../../base/errors.ts";
import { majorityOf } from "../../../base/majority.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { WitnessStatus } from "../../../wire/messages/node_status.ts";
import type { Cluster } from "../../cluster_client.ts";
import type { CommandContext } from "../../command.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { type Style, wrapText } from "../../format/style.ts";
import type { LocalCluster, LocalNode } from "./local_cluster.ts";

export interface DemoStep {
  readonly name: string;
  readonly detail: string;
  readonly millis: number;
}

export interface TourOptions {
  readonly runtime: Runtime;
  readonly nodes: LocalCluster;
  readonly cluster: Cluster;
  /** Free address for the node that the tour adds. */
  readonly spareAddress: Address;
  readonly onStep: (step: DemoStep) => void;
  /** Pause after each step. Default: 0. */
  readonly pauseMs?: number;
  readonly signal?: AbortSignal;
}

export const STEP_TIMEOUT_MS = 60_000;

/** Short, because a read that is pinned to a node does not fail over. */
const READ_TIMEOUT_MS = 5_000;

const PAUSE_MS = 20;
const KEY_COUNT = 100;
const GREETING = "hello";

/** Thrown if a step of the tour observes an unexpected result. */
export class DemoError extends Error {
  override readonly name = "DemoError";
}

export class DemoTour {
  readonly #options: TourOptions;
  readonly #steps: DemoStep[] = [];
  #leader: Leader = { id: 0, address: "", term: 0 };
  #leaderKilledAtMs = 0;

  constructor(options: TourOptions) {
    this.#options = options;
  }

  async run(): Promise<readonly DemoStep[]> {
    const { nodes } = this.#options;
    const { witness } = nodes;
    await this.#runStep("start", () => this.#startAllNodes());
    await this.#runStep("elect", () => this.#awaitLeader());
    if (witness !== null) await this.#runStep("witness", () => this.#awaitWitness(witness));
    await this.#runStep("write", () => this.#writeDemoKeys());
    await this.#runStep("read", () => this.#readFromEveryServer());
    await this.#runStep("crash", () => this.#killLeader());
    const dead = this.#leader;
    await this.#runStep("fail over", () => this.#failOver(dead));
    if (witness !== null) {
      await this.#runStep("stand in", () => this.#checkWitnessActive(witness, dead.id));
    }
    await this.#runStep("nothing lost", () => this.#countKeys());
    await this.#runStep("restart", () => this.#restartNode(dead.id));
    if (witness !== null) await this.#runStep("rest", () => this.#checkWitnessIdle(witness));
    await this.#runStep("hand over", () => this.#transferLeadership(dead.id));
    await this.#runStep("grow", () => this.#addMember());
    await this.#runStep("read", () => this.#readFromEveryServer());
    await this.#runStep("shrink", () => this.#removeMember());
    if (nodes.running().length !== nodes.nodes.length) {
      throw new DemoError("A node is no longer running");
    }
    return this.#steps;
  }

  async #runStep(name: string, run: () => Promise<string>): Promise<void> {
    const { runtime: { clock }, onStep, pauseMs = 0, signal } = this.#options;
    const startMs = clock.nowMs();
    const detail = await run();
    const step = { name, detail, millis: Math.round(clock.nowMs() - startMs) };
    this.#steps.push(step);
    onStep(step);
    // Do not pause after the crash, so that the user sees the failover immediately.
    if (name !== "crash") await this.#pause(pauseMs);
    signal?.throwIfAborted();
  }

  async #pause(pauseMs: number): Promise<void> {
    const { runtime: { clock }, signal = new AbortController().signal } = this.#options;
    if (pauseMs === 0) return;
    await pause(pauseMs, { clock, signal });
  }

  /** Undoes all earlier faults, so that every node is running and connected. */
  #startAllNodes(): Promise<string> {
    const { nodes } = this.#options;
    nodes.heal();
    for (const { id } of nodes.nodes) {
      const state = nodes.stateOf(id);
      if (state === "dead") nodes.start(id);
      if (state === "paused") nodes.resume(id);
    }
    const ids = nodes.nodes.map(({ id }) => id);
    const ports = nodes.endpoints.map((endpoint) => splitAddress(endpoint)!.port);
    return Promise.resolve(`nodes ${ids.join(", ")} on ports ${ports.join(", ")}`);
  }

  async #awaitLeader(): Promise<string> {
    const { cluster } = this.#options;
    this.#leader = await cluster.leader({ timeoutMs: STEP_TIMEOUT_MS });
    const { id, term } = this.#leader;
    return `node ${id} is the leader in term ${term}`;
  }

  /** Until the witness votes, killing one of two servers would lose the quorum. */
  async #awaitWitness(witness: LocalNode): Promise<string> {
    await this.#awaitVotingStatus(witness, { hasVote: true });
    await this.#awaitWitnessIdle(witness);
    return `node ${witness.id} votes but has no copy of the data; it is idle`;
  }

  /**
   * With four or more servers, the remaining servers are still a majority, so the witness is active
   * only during the election.
   */
  async #checkWitnessActive(witness: LocalNode, dead: NodeId): Promise<string> {
    const { nodes } = this.#options;
    const left = nodes.nodes.length - 2;
    if (left >= majorityOf(nodes.nodes.length)) {
      await this.#awaitWitnessIdle(witness);
      return `the witness is idle: the ${left} remaining servers are a majority without it`;
    }
    const { storedBytes } = await this.#retryUntilTimeout(() => this.#fetchWitnessStatus(witness));
    if (storedBytes === 0) {
      throw new DemoError("The witness stores nothing, but should have the last write");
    }
    return `the witness is active and stores ${formatSize(storedBytes)} for node ${dead}`;
  }

  async #checkWitnessIdle(witness: LocalNode): Promise<string> {
    await this.#awaitWitnessIdle(witness);
    return "all servers have caught up: the witness is idle and stores nothing";
  }

  #awaitWitnessIdle(witness: LocalNode): Promise<void> {
    return this.#retryUntilTimeout(async () => {
      const { isCalled, storedBytes } = await this.#fetchWitnessStatus(witness);
      if (isCalled) throw new DemoError(`The witness stores ${storedBytes} bytes, expected none`);
    });
  }

  async #fetchWitnessStatus({ id, address: endpoint }: LocalNode): Promise<WitnessStatus> {
    const { cluster } = this.#options;
    const { witness } = await cluster.status({ endpoint, timeoutMs: READ_TIMEOUT_MS });
    if (witness?.id !== id) throw new DemoError(`Node ${id} is not a witness yet`);
    return witness;
  }

  /**
   * Waits until the member's voting status equals `hasVote` and joint consensus has ended. Returns
   * the number of voters.
   */
  #awaitVotingStatus(
    { id }: LocalNode,
    { hasVote }: { readonly hasVote: boolean },
  ): Promise<number> {
    const { cluster } = this.#options;
    return this.#retryUntilTimeout(async () => {
      const { members, isJoint } = await cluster.members({ timeoutMs: READ_TIMEOUT_MS });
      if (isJoint || members.find((member) => member.id === id)?.voter !== hasVote) {
        throw new DemoError(`Node ${id} is ${hasVote ? "not a voter yet" : "still a voter"}`);
      }
      return members.filter(({ voter }) => voter).length;
    });
  }

  async #writeDemoKeys(): Promise<string> {
    const { keyValue } = this.#options.cluster;
    const { revision } = await keyValue.put("greeting", GREETING, { timeoutMs: STEP_TIMEOUT_MS });
    const writes = Array.from(
      { length: KEY_COUNT },
      (_, n) => keyValue.put(`demo/${n}`, String(n), { timeoutMs: STEP_TIMEOUT_MS }),
    );
    await Promise.all(writes);
    return `greeting = ${GREETING} at revision ${revision}, and ${KEY_COUNT} more keys`;
  }

  async #readFromEveryServer(): Promise<string> {
    const { nodes, cluster } = this.#options;
    const servers: NodeId[] = [];
    for (const { id, address } of nodes.nodes) {
      if (nodes.pidOf(id) === null || id === nodes.witness?.id) continue;
      const read = await this.#retryUntilTimeout(() =>
        cluster.keyValue.get("greeting", { endpoint: address, timeoutMs: READ_TIMEOUT_MS })
      );
      const value = new TextDecoder().decode(read.value);
      if (read.servedBy !== id) {
        throw new DemoError(`Node ${read.servedBy} served a read that was sent to node ${id}`);
      }
      if (!read.found || value !== GREETING) {
        throw new DemoError(`Node ${id} returned "${value}", expected "${GREETING}"`);
      }
      servers.push(id);
    }
    return `linearizable reads return ${GREETING} on nodes ${servers.join(", ")}`;
  }

  async #killLeader(): Promise<string> {
    const { nodes, cluster, runtime } = this.#options;
    this.#leader = await cluster.leader({ timeoutMs: STEP_TIMEOUT_MS });
    const { id } = this.#leader;
    const pid = nodes.pidOf(id);
    this.#leaderKilledAtMs = runtime.clock.nowMs();
    await nodes.kill(id);
    return `SIGKILL to node ${id}, the leader (process ${pid})`;
  }

  async #failOver(dead: Leader): Promise<string> {
    const { cluster, runtime } = this.#options;
    await cluster.keyValue.put("survived", "yes", { timeoutMs: STEP_TIMEOUT_MS });
    const millis = Math.round(runtime.clock.nowMs() - this.#leaderKilledAtMs);
    this.#leader = await cluster.leader({ timeoutMs: STEP_TIMEOUT_MS });
    const { id, term } = this.#leader;
    if (id === dead.id) {
      throw new DemoError(`Node ${id} was killed but is still reported as the leader`);
    }
    return `node ${id} is the leader in term ${term}; a write succeeded ${millis}ms after the ` +
      "crash";
  }

  async #countKeys(): Promise<string> {
    const { keyValue } = this.#options.cluster;
    const { items } = await keyValue.list("demo/", { timeoutMs: STEP_TIMEOUT_MS });
    const { found } = await keyValue.get("greeting", { timeoutMs: STEP_TIMEOUT_MS });
    const good = items.filter(({ key, value }) =>
      new TextDecoder().decode(key) === `demo/${new TextDecoder().decode(value)}`
    );
    if (!found || good.length !== KEY_COUNT) {
      throw new DemoError(`Found ${good.length} of ${KEY_COUNT} keys`);
    }
    return `all ${KEY_COUNT + 1} keys are present on the remaining nodes`;
  }

  async #restartNode(id: NodeId): Promise<string> {
    const { nodes, cluster } = this.#options;
    nodes.start(id);
    const commitIndex = await this.#retryUntilTimeout(async () => {
      const statuses = await cluster.statusOfAll({ timeoutMs: READ_TIMEOUT_MS });
      const responses = statuses.flatMap(({ status }) => status === null ? [] : [status]);
      const own = responses.find(({ nodeId }) => nodeId === id);
      const leader = responses.find(({ role }) => role === "leader");
      if (own === undefined || leader === undefined) {
        throw new DemoError(`Node ${id} is unreachable, or there is no leader`);
      }
      if (own.appliedIndex < leader.commitIndex) {
        throw new DemoError(
          `Node ${id} has applied only up to index ${own.appliedIndex} of ${leader.commitIndex}`,
        );
      }
      return own.appliedIndex;
    });
    return `node ${id} is back and has caught up to index ${commitIndex}`;
  }

  async #transferLeadership(target: NodeId): Promise<string> {
    const { cluster } = this.#options;
    const { leaderId, term } = await this.#retryUntilTimeout(() =>
      cluster.transferLeadership({ target, timeoutMs: STEP_TIMEOUT_MS })
    );
    if (leaderId !== target) {
      throw new DemoError(`Node ${leaderId} is the leader, expected node ${target}`);
    }
    await cluster.keyValue.put("handed", "over", { timeoutMs: STEP_TIMEOUT_MS });
    return `node ${leaderId} is the leader in term ${term} and has committed a write`;
  }

  async #addMember(): Promise<string> {
    const { nodes, spareAddress } = this.#options;
    const node = await nodes.add(spareAddress);
    nodes.start(node.id);
    const voters = await this.#awaitVotingStatus(node, { hasVote: true });
    const joined = `node ${node.id} has joined and caught up: ${voters} voters`;
    if (nodes.witness === null) return joined;
    await this.#awaitVotingStatus(nodes.witness, { hasVote: false });
    return `${joined}, all servers; with an odd number of servers, the witness does not vote`;
  }

  async #removeMember(): Promise<string> {
    const { nodes, cluster } = this.#options;
    const { id } = nodes.nodes.at(-1)!;
    const ended = nodes.awaitExit(id);
    const changes = [{ action: "remove", id, address: "", instanceId: "" } as const];
    await this.#retryUntilTimeout(() =>
      cluster.changeMembership(changes, { timeoutMs: STEP_TIMEOUT_MS })
    );
    const { members } = await cluster.members({ timeoutMs: STEP_TIMEOUT_MS });
    await ended;
    const removed = `node ${id} was removed and has stopped`;
    if (nodes.witness === null) return `${removed}: ${members.length} voters`;
    const voters = await this.#awaitVotingStatus(nodes.witness, { hasVote: true });
    return `${removed}: ${voters} voters, because the witness votes again`;
  }

  /**
   * Retries for up to `STEP_TIMEOUT_MS`, because a newly started node does not know the leader yet.
   */
  async #retryUntilTimeout<T>(attempt: () => Promise<T>): Promise<T> {
    const { clock } = this.#options.runtime;
    const deadlineMs = clock.nowMs() + STEP_TIMEOUT_MS;
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        const isRetryable = error instanceof RaftError || error instanceof DemoError;
        if (!isRetryable || clock.nowMs() >= deadlineMs) throw error;
      }
      await this.#pause(PAUSE_MS);
      this.#options.signal?.throwIfAborted();
    }
  }
}

const NAME_COLUMN = 15;
const DETAIL_COLUMN = "  ok  ".length + NAME_COLUMN + 2;

function stepLine({ name, detail, millis }: DemoStep, position: number, style: Style): string {
  const label = `${position}. ${name}`.padEnd(NAME_COLUMN);
  const time = `${millis}ms`;
  const text = wrapText(`${detail}  ${time}`, {
    width: style.width,
    used: DETAIL_COLUMN,
    indent: DETAIL_COLUMN,
  });
  const seen = text.slice(0, -time.length);
  return `  ${style.green("ok")}  ${style.bold(label)}  ${seen}${style.dim(time)}`;
}

export function runTour(
  { show, style }: Pick<CommandContext, "show" | "style">,
  options: Omit<TourOptions, "onStep">,
): Promise<readonly DemoStep[]> {
  let position = 0;
  const onStep = (step: DemoStep): void => show(stepLine(step, ++position, style));
  return new DemoTour({ ...options, onStep }).run();
}
