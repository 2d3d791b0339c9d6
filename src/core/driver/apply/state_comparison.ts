/**
 * The comparison of the nodes' states, which finds out when they differ: a defect that makes
 * commands do different things on different nodes, a snapshot that was restored wrongly, memory
 * that forgot.
 *
 * After each agreed entry (apply_loop.ts), and where nothing was applied for a while, a node
 * takes hashes of its state and tells them to every other one; each compares by itself, so it does
 * not matter who leads. What most voters have is taken for right. A node that differs from them
 * _deviates_: it stops serving. Where no majority has the same (two voters that differ), nobody can
 * say who is right: nobody stops, and all raise an alarm.
 *
 * An alarm stays until somebody acts: until a node that it names is replaced, or comes back on a
 * directory that was set up anew (`raft recover rejoin`). A node that deviates remembers it in its
 * directory, and tells it with each hash.
 *
 * What is not seen: a snapshot that a leader sent before it was found to deviate makes its receiver
 * deviate alike, and a majority that is wrong in the same way is taken for right.
 *
 * @module
 */
import { deviatingRead, deviationMessage, UNDECIDED_DEVIATION_FIX } from "../driver_advice.ts";
import type { Consensus } from "../../consensus/consensus.ts";
import { allMembers, majority } from "../../consensus/quorum.ts";
import { votingServers } from "../../consensus/witness_quorum.ts";
import { NoQuorumError } from "../../../base/errors.ts";
import { STATE_HASH_INTERVAL_MS, STATE_HASHES_KEPT } from "../../../base/limits.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import type { Transport } from "../../transport/transport.ts";
import type { Index, InstanceId, NodeId } from "../../../base/types.ts";
import type { ToldAlarm } from "../../wire/messages/node_status.ts";
import { STATE_HASH_PROTOCOL } from "../../wire/messages/hello.ts";
import type { StateHashes, StateHashMessage } from "../../wire/messages/peer_codec.ts";
import type { DriverNode, DriverOptions } from "../driver_options.ts";
import type { Facts, Inbox } from "../inbox.ts";
import type { Reads } from "../requests/reads.ts";
import { namedNodes } from "../../../base/counted.ts";

/** How the hash of the tables is made: command_gate.ts. */
const TABLES_VERSION = 1;

/** The node of an alarm where no majority says who is right. */
const NOBODY: NodeId = 0;

type StateComparisonOptions =
  & Pick<DriverOptions, "clock" | "logger" | "observer" | "deviatesSince">
  & {
    readonly transport: Pick<Transport, "send" | "peerReply" | "isConnected" | "flush">;
    readonly consensus: Pick<Consensus, "nodeId" | "configuration">;
    readonly gate: Pick<CommandGate, "stateHash">;
    readonly node: Pick<DriverNode, "deviates" | "alarmed">;
    /** What this node tells of its program. */
    readonly version?: string;
  };

interface RaisedAlarm extends ToldAlarm {
  /** The nodes that it is about, by their data directories: it ends when one is another. */
  readonly nodes: ReadonlyMap<NodeId, InstanceId | "">;
}

/** The states of one cluster, as one node sees them. */
export class StateComparison {
  /** Says to the driver that entries are of interest: no timer runs that will look at them. */
  awaitsEntries = true;
  readonly #options: StateComparisonOptions;
  readonly #driver: Pick<Facts & Inbox, "push" | "readableIndex" | "term">;
  readonly #reads: Pick<Reads, "refuse">;
  readonly #nodeId: NodeId;
  /** What was told of the state after each entry, this node's own hashes included. */
  readonly #told = new Map<Index, Map<NodeId, StateHashes>>();
  /** By the node that deviates, or NOBODY. */
  readonly #alarms = new Map<NodeId, RaisedAlarm>();
  /** The data directories that the members had when they told something. */
  #instances: ReadonlyMap<NodeId, InstanceId | ""> = new Map();
  #deviatesSince: Index;
  /** The last entry after which this node took hashes. */
  #takenIndex: Index = 0;
  /** What was applied last when the timer was set. */
  #armedIndex: Index = 0;
  #timer: TimerHandle | null = null;
  #isClosed = false;

  /** Starts to compare; what an earlier life found is an alarm from the start. */
  constructor(
    options: StateComparisonOptions,
    driver: Pick<Facts & Inbox, "push" | "readableIndex" | "term">,
    reads: Pick<Reads, "refuse">,
  ) {
    this.#options = options;
    this.#driver = driver;
    this.#reads = reads;
    this.#nodeId = options.consensus.nodeId;
    const { deviatesSince } = options;
    this.#deviatesSince = deviatesSince;
    this.#noteInstances();
    if (deviatesSince > 0) this.#add(this.#alarmAbout(this.#nodeId, deviatesSince));
  }

  /** The driver starts: a node that deviates serves nobody from the start. */
  start(): void {
    if (this.#deviatesSince > 0) this.#stopServing(this.#deviatesSince);
  }

  /** What somebody must act upon. */
  get alarms(): readonly ToldAlarm[] {
    const alarms = [...this.#alarms.values()];
    return alarms.map(({ nodeId, index, message }) => ({ nodeId, index, message }));
  }

  /** The entry at which this node was found to deviate; 0 where it was not. */
  get deviatesSince(): Index {
    return this.#deviatesSince;
  }

  /** Takes hashes of the state: entry `index` was applied just now, and nothing behind it. */
  take(index: Index): void {
    if (this.#isClosed) return;
    this.#takenIndex = index;
    const { gate, consensus, transport } = this.#options;
    const nodeId = this.#nodeId;
    const { tables, machine } = gate.stateHash();
    const own: StateHashes = {
      tables,
      tablesVersion: TABLES_VERSION,
      machine: machine?.value ?? 0,
      machineVersion: machine?.version ?? 0,
    };
    this.#note(index, nodeId, own);
    for (const { id } of allMembers(consensus.configuration)) {
      if (id !== nodeId) this.#tell(id, index, own);
    }
    transport.flush();
    // Whoever has not told of the earlier ones by now was waited for long enough.
    for (const told of [...this.#told.keys()]) this.#compare(told);
  }

  /** Entries were applied: where no more follow for a while, the state is compared as it is. */
  applied(index: Index): void {
    if (!this.awaitsEntries || this.#isClosed || index <= this.#takenIndex) return;
    this.awaitsEntries = false;
    this.#armedIndex = index;
    this.#timer = this.#options.clock.setTimer(() => this.#expired(), STATE_HASH_INTERVAL_MS);
  }

  /** A peer cannot apply this entry: if this node could, it tells of a state behind it. */
  tellPast(index: Index): void {
    const { readableIndex } = this.#driver;
    if (this.#takenIndex < index && readableIndex >= index) this.take(readableIndex);
  }

  /** A snapshot replaced the state: what this node found of the one before is void. */
  restored(): void {
    for (const told of this.#told.values()) told.delete(this.#nodeId);
    this.#takenIndex = 0;
  }

  /** A peer can be told from now on. */
  connected(peer: NodeId): void {
    for (const [index, told] of this.#told) {
      const own = told.get(this.#nodeId);
      if (own !== undefined) this.#tell(peer, index, own);
    }
  }

  /** A peer told what its state was. */
  heard(from: NodeId, message: StateHashMessage): void {
    const { index, tables, tablesVersion, machine, machineVersion, deviatesSince } = message;
    if (this.#isClosed || !this.#instances.has(from)) return;
    if (deviatesSince > 0) this.#raise(from, deviatesSince);
    this.#note(index, from, { tables, tablesVersion, machine, machineVersion });
    // Where everybody has come to rest, the state is that after this entry.
    if (index === this.#driver.readableIndex && index !== this.#takenIndex) this.take(index);
    else this.#compare(index);
  }

  /** The members have changed: an alarm about a directory that was replaced is over. */
  membersChanged(): void {
    const before = this.#instances;
    this.#noteInstances();
    for (const [about, { nodes }] of this.#alarms) {
      const isOver = [...nodes].some(([id, instanceId]) => this.#instanceOf(id) !== instanceId);
      if (isOver && about !== this.#nodeId) this.#alarms.delete(about);
    }
    for (const [id, instanceId] of before) {
      if (this.#instances.get(id) === instanceId) continue;
      for (const told of this.#told.values()) told.delete(id);
    }
  }

  /** Ends. */
  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  #expired(): void {
    this.#timer = null;
    this.awaitsEntries = true;
    const index = this.#driver.readableIndex;
    if (index < 0) return;
    if (index === this.#armedIndex) this.take(index);
    else this.applied(index);
  }

  #tell(peer: NodeId, index: Index, hashes: StateHashes): void {
    const { transport } = this.#options;
    const protocol = transport.peerReply(peer)?.protocol ?? 0;
    if (protocol < STATE_HASH_PROTOCOL || !transport.isConnected(peer)) return;
    if (peer === this.#options.consensus.configuration.witness) return;
    const { term } = this.#driver;
    const deviatesSince = this.#deviatesSince;
    transport.send(peer, { type: "stateHash", term, index, ...hashes, deviatesSince }, []);
  }

  #note(index: Index, from: NodeId, hashes: StateHashes): void {
    const told = this.#told.get(index) ?? new Map<NodeId, StateHashes>();
    told.set(from, hashes);
    this.#told.set(index, told);
    if (this.#told.size <= STATE_HASHES_KEPT) return;
    this.#told.delete([...this.#told.keys()].reduce((least, one) => Math.min(least, one)));
  }

  /** Compares what is known of the state after an entry; nothing, where this node is not there. */
  #compare(index: Index): void {
    const told = this.#told.get(index);
    const own = told?.get(this.#nodeId);
    if (told === undefined || own === undefined) return;
    const comparable = [...told].filter(([, hashes]) => isComparable(hashes, own));
    const differing = comparable.filter(([, hashes]) => !isSame(hashes, own));
    if (differing.length === 0) return;
    const { consensus, transport } = this.#options;
    const voters = votingServers(consensus.configuration);
    const isRight = (hashes: StateHashes) => {
      const same = voters.filter(({ id }) => {
        const other = told.get(id);
        return other !== undefined && isComparable(other, own) && isSame(other, hashes);
      });
      return same.length >= majority(voters.length);
    };
    const right = comparable.find(([, hashes]) => isRight(hashes))?.[1];
    if (right === undefined) {
      const isPending = voters.some(({ id }) => !told.has(id) && transport.isConnected(id));
      if (isPending && index === this.#takenIndex) return;
      this.#raiseUndecided(index, comparable.map(([id]) => id));
      return;
    }
    for (const [id, hashes] of comparable) if (!isSame(hashes, right)) this.#raise(id, index);
  }

  /** Node `id` deviates. */
  #raise(id: NodeId, index: Index): void {
    if (this.#alarms.has(id)) return;
    this.#alarms.delete(NOBODY);
    this.#add(this.#alarmAbout(id, index));
    if (id !== this.#nodeId) return;
    this.#deviatesSince = index;
    this.#stopServing(index);
  }

  /** The state of this node is wrong since that entry. */
  #stopServing(index: Index): void {
    this.#reads.refuse(new NoQuorumError(deviatingRead(this.#nodeId, index)));
    this.#options.node.deviates(index);
    this.#driver.push({ type: "stateDeviates" });
  }

  #alarmAbout(id: NodeId, index: Index): RaisedAlarm {
    return {
      nodeId: id,
      index,
      message: deviationMessage(id, index, this.#whatRuns),
      nodes: new Map([[id, this.#instanceOf(id)]]),
    };
  }

  #raiseUndecided(index: Index, ids: readonly NodeId[]): void {
    if (this.#alarms.size > 0) return;
    const nodes = [...ids].sort((a, b) => a - b);
    this.#add({
      nodeId: NOBODY,
      index,
      message: `The states of nodes ${nodes.join(", ")} have diverged since entry ${index}, and ` +
        `no majority of the voters agrees on one state${this.#whatRuns}: ` +
        `${UNDECIDED_DEVIATION_FIX}`,
      nodes: new Map(nodes.map((id) => [id, this.#instanceOf(id)])),
    });
  }

  #add(alarm: RaisedAlarm): void {
    this.#alarms.set(alarm.nodeId, alarm);
    const { nodeId, index, message } = alarm;
    const fields = { event: "alarm", node: nodeId, index, reason: message };
    this.#options.logger.error("State divergence detected between nodes", fields);
    this.#options.observer?.alarmed?.({ nodeId, index, message }, "diverged");
    this.#options.node.alarmed?.();
  }

  /** Which program runs where, as far as it is known now; empty where no other node has said it. */
  get #whatRuns(): string {
    const { transport, version: own } = this.#options;
    const runners = new Map<string, NodeId[]>();
    for (const id of this.#instances.keys()) {
      const version = id === this.#nodeId ? own : transport.peerReply(id)?.version;
      if (version) runners.set(version, [...runners.get(version) ?? [], id]);
    }
    if ([...runners.values()].flat().length < 2) return "";
    return ` (${
      [...runners].map(([name, ids]) => `${name} runs on ${namedNodes(ids)}`).join("; ")
    })`;
  }

  #noteInstances(): void {
    const members = allMembers(this.#options.consensus.configuration);
    this.#instances = new Map(members.map(({ id, instanceId }) => [id, instanceId]));
  }

  #instanceOf(id: NodeId): InstanceId | "" {
    return this.#instances.get(id) ?? "";
  }
}

/** Hashes that programs of different versions make need not be equal. */
function isComparable(one: StateHashes, other: StateHashes): boolean {
  return one.tablesVersion === other.tablesVersion && one.machineVersion === other.machineVersion;
}

function isSame(one: StateHashes, other: StateHashes): boolean {
  return one.tables === other.tables && one.machine === other.machine;
}
