/**
 * Detects whether this process is one of two copies of a member, and stops the node if this process
 * is the clone. clone_pair.ts explains the protocol.
 *
 * @module
 */
import { pause } from "../../../base/runtime/pause.ts";
import { randomHexId } from "../../../base/runtime/runtime.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type {
  ClonePair,
  Hello,
  HelloReply,
  LogState,
  NodeProcess,
} from "../../../wire/messages/hello.ts";
import { tryHandshake } from "../cluster/probe_node.ts";
import type { CloneAlarm } from "./clone_alarm.ts";
import { ClonedNodeError, markAsClone, type Survivor } from "./clone_mark.ts";
import { confirmPair, otherInPair, proposePair, remember } from "./clone_pair.ts";
import type { Dependencies } from "../dependencies.ts";

/** How many election timeouts a process waits for a leader to confirm that its entries are committed. */
const CONFIRMATION_ELECTION_TIMEOUTS = 5;

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "options" | "timing" | "directory" | "storage">
  & Dependencies<"port" | "signal" | "driver" | "uptimeMs" | "fail">
  & { readonly alarm: CloneAlarm };

export class OwnProcess {
  readonly #deps: Deps;
  readonly #processId: string;
  /** The first pair that was proposed for each other process, keyed by its id. */
  readonly #firstClonePairs = new Map<string, ClonePair>();
  /** The acknowledgement of the last clone notice from each peer. */
  readonly #cloneAcks = new Map<NodeId, ClonePair>();
  /** On a clone, resolves with the exit error after the data directory is marked. */
  #exitError: Promise<Error> | null = null;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#processId = randomHexId(deps.runtime.random);
  }

  get processInfo(): NodeProcess {
    const driver = this.#deps.driver();
    const uptimeMs = this.#deps.uptimeMs();
    if (driver === null) return { id: this.#processId, uptimeMs };
    const { lastIndex, lastTerm, commitIndex } = driver.consensus;
    const commitTerm = driver.consensus.termAt(commitIndex) ?? 0;
    return { id: this.#processId, uptimeMs, log: { lastIndex, lastTerm, commitIndex, commitTerm } };
  }

  cloneAckFor(peer: NodeId): ClonePair | undefined {
    return this.#cloneAcks.get(peer);
  }

  /** Returns the first proposal for a pair, or undefined if this process is not in the pair. */
  ackCloneNotice(notice: ClonePair | undefined): ClonePair | undefined {
    const otherId = notice === undefined ? null : otherInPair(notice, this.#processId);
    if (notice === undefined || otherId === null) return undefined;
    const proposal = this.#firstClonePairs.get(otherId) ?? { ...notice, isConfirmed: false };
    remember(this.#firstClonePairs, otherId, proposal);
    return proposal;
  }

  /** Never pass the hello of a client, because only nodes may make this process exit. */
  onHandshake({ clusterId, nodeId, cloneNotice }: Hello | HelloReply): void {
    if (cloneNotice === undefined || clusterId !== this.#deps.directory.identity.clusterId) return;
    const ack = this.ackCloneNotice(cloneNotice);
    if (ack === undefined) return;
    this.#cloneAcks.set(nodeId, ack);
    if (cloneNotice.isConfirmed) this.#resolveClonePair(cloneNotice);
  }

  /**
   * Probes the address that the data directory records for this member. This detects a clone
   * without the help of peers, which may be down.
   *
   * @throws {ClonedNodeError} If this process is the clone.
   */
  async checkRecordedAddress({ hasResponded }: { readonly hasResponded: boolean }): Promise<void> {
    const { directory: { identity }, port } = this.#deps;
    const address = identity.members.find(({ id }) => id === identity.nodeId)?.address ?? "";
    if (address === "" || address === port.address) return;
    const { lastIndex, recovery } = this.#deps.storage.log;
    const lastTerm = recovery.termRuns.at(-1)?.term ?? 0;
    const compared = this.#checkCloneAt(
      address,
      (other) =>
        identity.members.length > 1 && (lastIndex > other.lastIndex || lastTerm > other.lastTerm),
    );
    // Wait only if the address has just responded. An unreachable one must not delay a restart.
    if (!hasResponded) return;
    await compared;
    if (this.#exitError !== null) throw await this.#exitError;
  }

  /** `mayBeAhead` returns true if a leader may yet confirm that the other process is outdated. */
  async #checkCloneAt(address: Address, mayBeAhead: (other: LogState) => boolean): Promise<void> {
    const { clock, directory: { identity }, port, runtime, signal, timing } = this.#deps;
    const { nodeId, instanceId } = identity;
    const send = (hello: Hello) => tryHandshake(runtime, { address, hello, signal });
    const asClient = helloOfClient(identity, nodeId);
    const first = await send(asClient);
    if (first?.instanceId !== instanceId || first.process?.id === this.#processId) return;
    // A process of an unsupported release ignores clone notices, so this process exits.
    if (first.process === undefined) return this.#stopAsClone({ survivorAddress: address });
    const { id: otherId, uptimeMs, log } = first.process;
    if (log !== undefined && mayBeAhead(log)) {
      // Let the node start. The peers normally decide before this delay has passed.
      const delayMs = CONFIRMATION_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
      void pause(delayMs, { clock, signal }).then(() => this.#checkCloneAt(address, () => false));
      return;
    }
    const nowMs = clock.nowMs();
    const ownAddress = this.#deps.options.advertise ?? port.address;
    const proposal = this.ackCloneNotice(proposePair(
      { id: otherId, address, startedAtMs: nowMs - uptimeMs, log },
      { ...this.processInfo, address: ownAddress, startedAtMs: nowMs - this.#deps.uptimeMs() },
      { nodeId, consensus: this.#deps.driver()?.consensus },
    ))!;
    const second = await send({ ...asClient, cloneNotice: proposal });
    if (second?.process?.id !== otherId || second.cloneAck === undefined) return;
    const pair = confirmPair(new Map([[this.#processId, proposal], [otherId, second.cloneAck]]))!;
    // The other copy acts only on notices from peers, which must present a node certificate.
    await send({ ...asClient, role: "peer", nodeId, instanceId, address, cloneNotice: pair });
    this.#resolveClonePair(pair);
  }

  #resolveClonePair(pair: ClonePair): void {
    if (pair.cloneId === this.#processId) this.#stopAsClone(pair);
    else this.#deps.alarm.raise(this.#deps.directory.identity.nodeId, pair);
  }

  #stopAsClone(survivor: Survivor): void {
    if (this.#exitError !== null || this.#deps.signal.aborted) return;
    const { directory, logger, fail, runtime } = this.#deps;
    const error = new ClonedNodeError(directory, survivor);
    this.#exitError = markAsClone(runtime.files, directory).catch((failure: Error) => {
      logger.warn("Cannot mark the data directory as a clone", {
        event: "clone_not_marked",
        reason: failure.message,
      });
    }).then(() => {
      fail(error);
      return error;
    });
  }
}
