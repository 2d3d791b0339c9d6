/**
 * Tracks the process ids that this node has seen for each peer. A new process id means that the
 * peer has restarted or was cloned. If the previous process is still running, this node sends a
 * clone notice to both processes. If both acknowledge it, this node rejects the clone. clone_pair.ts
 * explains the protocol.
 *
 * The handshake of a new process is delayed only while this node is still connected to the previous
 * process. That does not slow down a restart, because this node sends all responses on the old
 * connection until it closes anyway.
 *
 * @module
 */
import { DeniedError } from "../../../base/errors.ts";
import { ADDRESS_CHECK_TIMEOUT_MS, HANDSHAKE_TIMEOUT_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { InstanceId, NodeId } from "../../../base/types.ts";
import type { ClonePair, Hello, HelloReply } from "../../../wire/messages/hello.ts";
import { cloneAlarmText } from "./clone_advice.ts";
import type { CloneAlarm } from "./clone_alarm.ts";
import { confirmPair, otherInPair, proposePair, remember, type SeenProcess } from "./clone_pair.ts";
import type { Dependencies } from "../dependencies.ts";
import { tryHandshake } from "../cluster/probe_node.ts";

/** Shorter than the peer's handshake timeout, so that a delayed reply still arrives in time. */
const WAIT_MS_MAX = HANDSHAKE_TIMEOUT_MS / 2;

/** How often a leader tries to start a new term after it has accepted a clone. */
const NEW_TERM_ATTEMPTS = 5;

/** How long the log state in a handshake may be used for a notice. A probe can take this long. */
const LOG_STATE_MS_MAX = 2 * ADDRESS_CHECK_TIMEOUT_MS;

interface PeerProcess extends SeenProcess {
  /** The time of the last handshake with the process. */
  readonly seenAtMs: number;
  /** The processes that were seen between the start of this process and that handshake. */
  readonly overlapIds: readonly string[];
}

/** The processes that have used one data directory of a peer. */
interface DirectoryProcesses {
  readonly instanceId: InstanceId | "";
  readonly processes: Map<string, PeerProcess>;
  /** The acknowledgements of clone notices, keyed by pair of processes and then by process id. */
  readonly cloneAcks: Map<string, Map<string, ClonePair>>;
  /** The confirmed clone pairs, keyed by the id of the clone. */
  readonly clones: Map<string, ClonePair>;
  /** The process whose connection was accepted last. */
  lastAccepted: SeenProcess | null;
  acceptedAtMs: number;
  /** A new process that may replace the connected one, which no longer responds at its address. */
  successorId: string | null;
  /** Callbacks that release the delayed handshakes. */
  readonly heldHandshakes: Set<() => void>;
}

type Deps =
  & Dependencies<"runtime" | "clock" | "timing" | "directory" | "transport" | "signal" | "driver">
  & { readonly alarm: CloneAlarm };

export class PeerProcesses {
  readonly #deps: Deps;
  readonly #instances = new Map<NodeId, DirectoryProcesses>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Outgoing hellos include the last confirmed pair, in case they reach the clone. */
  confirmedPair(peer: NodeId): ClonePair | undefined {
    return [...this.#instances.get(peer)?.clones.values() ?? []].at(-1);
  }

  /**
   * Records the sender of a hello, and probes the peer's previous process if that is still
   * connected. If this returns a promise, await it before calling `admitProcess`.
   */
  checkForClone(hello: Hello): Promise<void> | null {
    const seen = this.#recordProcess(hello);
    if (seen === null || hello.role !== "peer") return null;
    const { instance, dialer } = seen;
    const linked = this.#dialedProcess(hello.nodeId, instance);
    if (linked === null || linked.id === dialer.id || instance.clones.has(dialer.id)) return null;
    if (instance.clones.has(linked.id)) return null;
    const { clock } = this.#deps;
    return new Promise((resolve) => {
      const end = (): void => {
        clock.clearTimer(timer);
        instance.heldHandshakes.delete(end);
        resolve();
      };
      const timer = clock.setTimer(end, WAIT_MS_MAX);
      instance.heldHandshakes.add(end);
      void this.#probe(hello.nodeId, instance).then(async (reply) => {
        // After a failed probe, wait until the old connection closes or the timer expires.
        if (reply === null) return;
        if (reply.process?.id !== linked.id) instance.successorId = dialer.id;
        const notice = this.#cloneNotice(hello.nodeId, [linked, dialer]);
        if (notice !== undefined) await this.#probe(hello.nodeId, instance, notice);
        end();
      });
    });
  }

  /**
   * Accepts or rejects a process after `checkForClone`. Returns the fields to override in the hello reply.
   */
  admitProcess(hello: Hello): Partial<HelloReply> {
    const { nodeId, process: sender, role } = hello;
    const instance = this.#instances.get(nodeId);
    const dialer = sender && instance?.processes.get(sender.id);
    if (instance === undefined || dialer === undefined) return {};
    const pair = instance.clones.get(dialer.id);
    if (pair !== undefined) {
      this.#deps.alarm.raise(nodeId, pair);
      return { ...notReadyReply(cloneAlarmText(nodeId, pair)), cloneNotice: pair };
    }
    const isRival = (other: SeenProcess | null): other is SeenProcess =>
      other !== null && other.id !== dialer.id && !instance.clones.has(other.id);
    const busy = notReadyReply(`Another process is still connected as node ${nodeId}`);
    if (role === "bulk") return isRival(instance.lastAccepted) ? busy : {};
    const linked = this.#dialedProcess(nodeId, instance);
    const rival = [linked, instance.lastAccepted].find(isRival);
    const notice = rival === undefined
      ? {}
      : { cloneNotice: this.#cloneNotice(nodeId, [rival, dialer]) };
    if (isRival(linked) && instance.successorId !== dialer.id) return { ...busy, ...notice };
    // After an ordinary restart, the new process started after the previous one was accepted. An
    // earlier start means that both ran at the same time.
    const hasOverlapped = instance.lastAccepted?.id !== dialer.id &&
      dialer.startedAtMs < instance.acceptedAtMs;
    if (hasOverlapped) void this.#startNewTerm();
    instance.lastAccepted = dialer;
    instance.acceptedAtMs = this.#deps.clock.nowMs();
    return notice;
  }

  connected(reply: HelloReply): void {
    const seen = this.#recordProcess(reply);
    const pair = seen?.instance.clones.get(seen.dialer.id);
    if (pair !== undefined) throw new DeniedError(cloneAlarmText(reply.nodeId, pair));
  }

  /** Releases the delayed handshakes of a peer. */
  onPeerLost(peer: NodeId): void {
    for (const end of this.#instances.get(peer)?.heldHandshakes ?? []) end();
  }

  close(): void {
    for (const peer of this.#instances.keys()) this.onPeerLost(peer);
  }

  /** Performs a handshake at the address of the outgoing connection, and records the reply. */
  async #probe(
    peer: NodeId,
    { instanceId }: DirectoryProcesses,
    cloneNotice?: ClonePair,
  ): Promise<HelloReply | null> {
    const { directory: { identity }, runtime, signal, transport } = this.#deps;
    const address = transport.dialedAddress(peer);
    if (address === null) return null;
    const hello = { ...helloOfClient(identity, peer), cloneNotice };
    const reply = await tryHandshake(runtime, { address, hello, signal });
    if (reply?.instanceId === instanceId) this.#recordProcess(reply);
    return reply;
  }

  /**
   * Returns undefined unless each process has just reported its log, and did so after the other one
   * was seen running. A process keeps the first pair that it receives. A pair that is based on an
   * older log state would ignore the entries that were committed before the other process returned.
   */
  #cloneNotice(nodeId: NodeId, pair: readonly [SeenProcess, SeenProcess]): ClonePair | undefined {
    const { clock } = this.#deps;
    const driver = this.#deps.driver();
    const [first, second] = pair.map(({ id }) => this.#instances.get(nodeId)?.processes.get(id));
    if (!first?.overlapIds.includes(pair[1].id) || !second?.overlapIds.includes(first.id)) {
      return undefined;
    }
    if (clock.nowMs() - Math.min(first.seenAtMs, second.seenAtMs) > LOG_STATE_MS_MAX) {
      return undefined;
    }
    return proposePair(first, second, { nodeId, consensus: driver?.consensus });
  }

  /** Returns the process at the other end of the outgoing connection to `peer`. */
  #dialedProcess(peer: NodeId, instance: DirectoryProcesses): SeenProcess | null {
    const { transport } = this.#deps;
    const id = transport.isConnected(peer) ? transport.peerReply(peer)?.process?.id : undefined;
    const linked = id === undefined ? undefined : instance.processes.get(id);
    if (linked === undefined) return null;
    // Refresh the entry, so that a series of short-lived clones cannot evict it.
    remember(instance.processes, linked.id, linked);
    return linked;
  }

  /** Returns null if the sender has sent no process id. */
  #recordProcess(
    { nodeId, instanceId, address, process: sender, cloneAck }: Hello | HelloReply,
  ): { readonly instance: DirectoryProcesses; readonly dialer: SeenProcess } | null {
    if (sender === undefined) return null;
    const instance = this.#ensureInstance(nodeId, instanceId);
    const seenAtMs = this.#deps.clock.nowMs();
    // Keep the earliest estimate, because network delay can only make the start appear later.
    const startedAtMs = Math.min(
      seenAtMs - sender.uptimeMs,
      instance.processes.get(sender.id)?.startedAtMs ?? Infinity,
    );
    const overlapIds = [...instance.processes.values()]
      .filter((other) => other.seenAtMs >= startedAtMs).map(({ id }) => id);
    const dialer = { id: sender.id, address, startedAtMs, seenAtMs, overlapIds, log: sender.log };
    remember(instance.processes, sender.id, dialer);
    const otherId = cloneAck === undefined ? null : otherInPair(cloneAck, sender.id);
    if (cloneAck !== undefined && otherId !== null) {
      const key = sender.id < otherId ? sender.id + otherId : otherId + sender.id;
      const acks = instance.cloneAcks.get(key) ?? new Map<string, ClonePair>();
      remember(instance.cloneAcks, key, acks.set(sender.id, cloneAck));
      const pair = confirmPair(acks);
      if (pair !== null) this.#disconnectClone(nodeId, { instance, pair });
    }
    return { instance, dialer };
  }

  /** Disconnects a confirmed clone. When it reconnects, the hello reply makes it exit. */
  #disconnectClone(
    nodeId: NodeId,
    { instance, pair }: { readonly instance: DirectoryProcesses; readonly pair: ClonePair },
  ): void {
    if (instance.clones.has(pair.cloneId)) return;
    remember(instance.clones, pair.cloneId, pair);
    this.#deps.alarm.raise(nodeId, pair);
    const { transport } = this.#deps;
    if (instance.lastAccepted?.id === pair.cloneId) transport.closeInbound(nodeId);
    transport.recheckHandshakes((_peer, { process: sender }) => {
      if (sender?.id === pair.cloneId) throw new DeniedError(cloneAlarmText(nodeId, pair));
    });
  }

  /**
   * Transfers leadership, to reset the match indexes after a clone was accepted. A leader never
   * lowers a match index within its term. It would therefore never send the original process the
   * entries that the clone has acknowledged.
   */
  async #startNewTerm(): Promise<void> {
    const { clock, signal, timing } = this.#deps;
    const driver = this.#deps.driver();
    if (driver === null || !driver.consensus.isLeader) return;
    const { term } = driver.consensus.status();
    for (let attempt = 0; attempt < NEW_TERM_ATTEMPTS; attempt += 1) {
      // The original process needs time to reconnect, and may be the only other voter.
      await pause(timing.electionTimeoutMs, { clock, signal });
      if (signal.aborted || driver.consensus.status().term !== term) return;
      await driver.transferLeadership(null).catch(() => {});
    }
  }

  #ensureInstance(nodeId: NodeId, instanceId: InstanceId | ""): DirectoryProcesses {
    const known = this.#instances.get(nodeId);
    if (known?.instanceId === instanceId) return known;
    this.onPeerLost(nodeId);
    const instance: DirectoryProcesses = {
      instanceId,
      processes: new Map(),
      cloneAcks: new Map(),
      clones: new Map(),
      lastAccepted: null,
      acceptedAtMs: -Infinity,
      successorId: null,
      heldHandshakes: new Set(),
    };
    this.#instances.set(nodeId, instance);
    return instance;
  }
}

/**
 * Every release understands `notReady`, and it never makes the peer give up or leave the cluster.
 */
function notReadyReply(reason: string): Partial<HelloReply> {
  return { refusal: "notReady", reason, protocol: 0 };
}
