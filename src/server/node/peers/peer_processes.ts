/**
 * The processes that this node has seen for each peer. A new process id means a restart or a clone.
 * This node sends a notice to both processes, and refuses the later one after both have
 * acknowledged it. clone_pair.ts explains the rule.
 *
 * A new process waits only while this node is still connected to the previous one. That does not
 * slow a restart, because all responses go out on that connection until it ends.
 *
 * @module
 */
import { DeniedError } from "../../../base/errors.ts";
import { HELLO_TIMEOUT_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import type { InstanceId, NodeId } from "../../../base/types.ts";
import type { ClonePair, Hello, HelloReply } from "../../../core/wire/messages/hello.ts";
import type { ThisNode } from "../this_node.ts";
import { cloneAlarmText } from "./clone_advice.ts";
import type { CloneAlarm } from "./clone_alarm.ts";
import { confirmPair, otherInPair, proposePair, remember, type SeenProcess } from "./clone_pair.ts";
import { probe } from "./own_process.ts";

/** The longest wait for a hello. It ends before the dialer gives up, so that the reply arrives. */
const WAIT_MS_MAX = HELLO_TIMEOUT_MS / 2;

/** How often a leader tries to start a new term after it has accepted a clone. */
const NEW_TERM_ATTEMPTS = 5;

/** What is known about the processes of one instance. */
interface Instance {
  readonly instanceId: InstanceId | "";
  readonly processes: Map<string, SeenProcess>;
  /** By pair, the acknowledgements of its processes. */
  readonly acks: Map<string, Map<string, ClonePair>>;
  /** The confirmed pairs, by the id of the later process. */
  readonly clones: Map<string, ClonePair>;
  /** The process whose connection was accepted last. */
  accepted: SeenProcess | null;
  /** When that connection was accepted. */
  acceptedAtMs: number;
  /** A process that has responded at the address of the connected one. */
  successorId: string | null;
  /** Ends the waits of hellos. */
  readonly waits: Set<() => void>;
}

export class PeerProcesses {
  readonly #node: ThisNode;
  readonly #alarm: CloneAlarm;
  readonly #instances = new Map<NodeId, Instance>();
  readonly #closing = new AbortController();

  constructor(node: ThisNode, alarm: CloneAlarm) {
    this.#node = node;
    this.#alarm = alarm;
  }

  /** The last confirmed pair of a peer. It is sent in hellos, in case they reach the clone. */
  confirmedPair(peer: NodeId): ClonePair | undefined {
    return [...this.#instances.get(peer)?.clones.values() ?? []].at(-1);
  }

  /**
   * Records a hello, and probes the previous process if this node is still connected to it.
   *
   * @returns When to call {@linkcode PeerProcesses.admit}, or null for at once.
   */
  check(hello: Hello): Promise<void> | null {
    const seen = this.#record(hello);
    if (seen === null || hello.role !== "peer") return null;
    const { instance, dialer } = seen;
    const linked = this.#linkedProcess(hello.nodeId, instance);
    if (linked === null || linked.id === dialer.id || instance.clones.has(dialer.id)) return null;
    if (instance.clones.has(linked.id)) return null;
    const { clock, identity, transport } = this.#node;
    return new Promise((resolve) => {
      const end = (): void => {
        clock.clearTimer(timer);
        instance.waits.delete(end);
        resolve();
      };
      const timer = clock.setTimer(end, WAIT_MS_MAX);
      instance.waits.add(end);
      const cloneNotice = proposePair(linked, dialer);
      void probe(this.#node, {
        address: transport.dialedAddress(hello.nodeId)!,
        hello: { ...helloOfClient(identity, hello.nodeId), cloneNotice },
        signal: this.#closing.signal,
      }).then((reply) => {
        // Without a reply the wait lasts until the connection to the previous process ends.
        if (reply === null) return;
        if (reply.instanceId === instance.instanceId) this.#record(reply);
        if (reply.process?.id !== linked.id) instance.successorId = dialer.id;
        end();
      });
    });
  }

  /** Decides on a hello that was checked. Returns the fields to set in the reply. */
  admit(hello: Hello): Partial<HelloReply> {
    const { nodeId, process: sender, role } = hello;
    const instance = this.#instances.get(nodeId);
    const dialer = sender && instance?.processes.get(sender.id);
    if (instance === undefined || dialer === undefined) return {};
    const pair = instance.clones.get(dialer.id);
    if (pair !== undefined) {
      this.#alarm.raise(nodeId, pair);
      return { ...refusal(cloneAlarmText(nodeId, pair)), cloneNotice: pair };
    }
    const isRival = (other: SeenProcess | null): other is SeenProcess =>
      other !== null && other.id !== dialer.id && !instance.clones.has(other.id);
    const busy = refusal(`Another process is still connected as node ${nodeId}`);
    if (role === "bulk") return isRival(instance.accepted) ? busy : {};
    const linked = this.#linkedProcess(nodeId, instance);
    const rival = [linked, instance.accepted].find(isRival);
    const notice = rival === undefined ? {} : { cloneNotice: proposePair(rival, dialer) };
    if (isRival(linked) && instance.successorId !== dialer.id) return { ...busy, ...notice };
    // After a restart, the new process has started after the previous one was accepted.
    const hasOverlapped = instance.accepted?.id !== dialer.id &&
      dialer.startedAtMs < instance.acceptedAtMs;
    if (hasOverlapped) void this.#startNewTerm();
    instance.accepted = dialer;
    instance.acceptedAtMs = this.#node.clock.nowMs();
    return notice;
  }

  /**
   * Records the process that accepted the connection of this node.
   *
   * @throws {DeniedError} If that process is a known clone.
   */
  connected(reply: HelloReply): void {
    const seen = this.#record(reply);
    const pair = seen?.instance.clones.get(seen.dialer.id);
    if (pair !== undefined) throw new DeniedError(cloneAlarmText(reply.nodeId, pair));
  }

  /** The connection to a peer has ended, so a new process need not wait any longer. */
  lost(peer: NodeId): void {
    for (const end of this.#instances.get(peer)?.waits ?? []) end();
  }

  /** Cancels the probes and the waits. */
  close(): void {
    this.#closing.abort();
    for (const peer of this.#instances.keys()) this.lost(peer);
  }

  /** The process to which the connection of this node leads. */
  #linkedProcess(peer: NodeId, instance: Instance): SeenProcess | null {
    const { transport } = this.#node;
    const id = transport.isConnected(peer) ? transport.peerReply(peer)?.process?.id : undefined;
    const linked = id === undefined ? undefined : instance.processes.get(id);
    if (linked === undefined) return null;
    // A series of short-lived clones must not push it out of the map.
    remember(instance.processes, linked.id, linked);
    return linked;
  }

  /** Records the sender of a handshake and its acknowledgement. Null for an older version. */
  #record(
    { nodeId, instanceId, address, process: sender, cloneAck }: Hello | HelloReply,
  ): { readonly instance: Instance; readonly dialer: SeenProcess } | null {
    if (sender === undefined) return null;
    const instance = this.#instanceOf(nodeId, instanceId);
    // A delayed message makes the start appear later, so the earliest estimate is the best.
    const startedAtMs = Math.min(
      this.#node.clock.nowMs() - sender.uptimeMs,
      instance.processes.get(sender.id)?.startedAtMs ?? Infinity,
    );
    const dialer = { id: sender.id, address, startedAtMs };
    remember(instance.processes, sender.id, dialer);
    const otherId = cloneAck === undefined ? null : otherInPair(cloneAck, sender.id);
    if (cloneAck !== undefined && otherId !== null) {
      const key = sender.id < otherId ? sender.id + otherId : otherId + sender.id;
      const acks = instance.acks.get(key) ?? new Map<string, ClonePair>();
      remember(instance.acks, key, acks.set(sender.id, cloneAck));
      const pair = confirmPair(acks);
      if (pair !== null) this.#exclude(nodeId, { instance, pair });
    }
    return { instance, dialer };
  }

  /** Disconnects the later process. It dials again, and the reply makes it exit. */
  #exclude(
    nodeId: NodeId,
    { instance, pair }: { readonly instance: Instance; readonly pair: ClonePair },
  ): void {
    if (instance.clones.has(pair.laterId)) return;
    remember(instance.clones, pair.laterId, pair);
    this.#alarm.raise(nodeId, pair);
    const { transport } = this.#node;
    if (instance.accepted?.id === pair.laterId) transport.endAccepted(nodeId);
    transport.recheck((_peer, { process: sender }) => {
      if (sender?.id === pair.laterId) throw new DeniedError(cloneAlarmText(nodeId, pair));
    });
  }

  /**
   * A leader never lowers a match index within its term. It would not send the earlier process the
   * entries that the clone has acknowledged. A transfer of leadership resets the match indexes.
   */
  async #startNewTerm(): Promise<void> {
    const { clock, running, timing } = this.#node;
    if (running === null || !running.consensus.isLeader) return;
    const { signal } = this.#closing;
    const { term } = running.consensus.status();
    for (let attempt = 0; attempt < NEW_TERM_ATTEMPTS; attempt += 1) {
      // The earlier process needs time to reconnect, and may be the only other voter.
      await pause(timing.electionTimeoutMs, { clock, signal });
      if (signal.aborted || running.consensus.status().term !== term) return;
      await running.driver.transferLeadership(null).catch(() => {});
    }
  }

  #instanceOf(nodeId: NodeId, instanceId: InstanceId | ""): Instance {
    const known = this.#instances.get(nodeId);
    if (known?.instanceId === instanceId) return known;
    this.lost(nodeId);
    const instance: Instance = {
      instanceId,
      processes: new Map(),
      acks: new Map(),
      clones: new Map(),
      accepted: null,
      acceptedAtMs: -Infinity,
      successorId: null,
      waits: new Set(),
    };
    this.#instances.set(nodeId, instance);
    return instance;
  }
}

/** `notReady` is known to every version, and makes no dialer give up or leave the cluster. */
function refusal(reason: string): Partial<HelloReply> {
  return { refusal: "notReady", reason, protocol: 0 };
}
