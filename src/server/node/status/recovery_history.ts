/**
 * Reports the recoveries, restores and retirements of the cluster as events and in the flight
 * recorder.
 *
 * These operations happen without a quorum, so they are not in the log. Each node stores them in
 * its identity file, and sends them in every handshake with a peer. A node that joins later
 * therefore reports them too.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import { RETIRE_NOTICE_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Address, ClusterId, Index, NodeId } from "../../../base/types.ts";
import type { BlackBox } from "../../../core/black_box/black_box.ts";
import { callNode } from "../../../core/transport/call_node.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import { dialerProblem } from "../../../core/transport/node_identity.ts";
import type { InboundConnection } from "../../../core/transport/transport.ts";
import {
  latestRecoveries,
  recoveryKey,
  type RecoveryRecord,
  recoveryText,
} from "../../../base/recovery_record.ts";
import type { Members } from "../cluster/members.ts";
import { askStatus } from "../cluster/new_start.ts";
import type { NodeService } from "../node_service.ts";
import type { ThisNode } from "../this_node.ts";

interface HistoryParts {
  readonly members: Pick<Members, "saveRecoveries">;
  readonly blackBox: () => BlackBox | null;
}

export class RecoveryHistory implements NodeService {
  /** Oldest first. */
  records: readonly RecoveryRecord[];
  readonly #node: ThisNode;
  readonly #parts: HistoryParts;
  #isSaved = true;

  constructor(node: ThisNode, parts: HistoryParts) {
    this.#node = node;
    this.#parts = parts;
    this.records = node.identity.recoveries ?? [];
  }

  onListening(): void {
    this.#report(this.records);
  }

  onDriverStarted(): void {
    this.#save();
  }

  add(records: readonly RecoveryRecord[] = []): void {
    const before = this.records;
    const merged = latestRecoveries([...before, ...records]);
    const added = merged.filter((record) => !before.includes(record));
    if (added.length === 0) return;
    this.records = merged;
    this.#isSaved = false;
    this.#report(added);
    this.#save();
  }

  /** Records that a cluster with this name was retired just now. */
  addRetirement(
    retired: { readonly clusterId: ClusterId; readonly nodeId: NodeId; readonly index: Index },
  ): RecoveryRecord {
    const timeMs = Math.floor(this.#node.clock.wallMs());
    const record: RecoveryRecord = {
      ...retired,
      event: "retired",
      formerClusterId: "",
      timeMs,
      isAutomatic: false,
    };
    this.add([record]);
    return record;
  }

  /** Accepts the notice of `retireOwn`. With TLS, it must come from a node and not from a client. */
  receiveRetirement({ hello, stream: { certificate } }: InboundConnection): void {
    const { clusterId, clusterName } = this.#node.identity;
    const record = hello.recoveries?.[0];
    if (record?.event !== "retired" || record.clusterId !== hello.clusterId) return;
    if (hello.clusterName !== clusterName || hello.clusterId === clusterId) return;
    const sender = { id: record.nodeId, address: hello.address };
    if (!certificate || dialerProblem(certificate, sender) === null) this.add([record]);
  }

  /**
   * Records the retirement of this node's cluster, and notifies the members of the clusters at
   * `otherSides`. A member that misses the notice receives it from its peers later.
   */
  async retireOwn(otherSides: readonly Address[]): Promise<void> {
    const node = this.#node;
    const { clock, identity, storage: { log } } = node;
    const { clusterId, nodeId } = identity;
    const record = this.addRetirement({ clusterId, nodeId, index: log.lastIndex });
    const hello = { ...helloOfClient(identity), address: node.address, recoveries: [record] };
    const ending = new AbortController();
    const { signal } = ending;
    const limits = { signal, connectTimeoutMs: RETIRE_NOTICE_MS, timeoutMs: RETIRE_NOTICE_MS };
    const notified = new Set<Address>();
    const notify = async (address: Address): Promise<void> => {
      if (notified.has(address) || splitAddress(address) === null) return;
      notified.add(address);
      // The node rejects the handshake, because it names another cluster id.
      await callNode(node.runtime, { address, hello, request: () => null, ...limits }).catch(
        () => {},
      );
    };
    const notifySide = async (address: Address): Promise<void> => {
      const status = await askStatus(node, { address, signal });
      if (status?.clusterName !== identity.clusterName || status.clusterId === clusterId) return;
      await Promise.all([address, ...status.members.map((one) => one.address)].map(notify));
    };
    await Promise.race([
      Promise.all([...new Set(otherSides)].map(notifySide)),
      pause(RETIRE_NOTICE_MS, { clock, signal }),
    ]);
    ending.abort();
  }

  #report(added: readonly RecoveryRecord[]): void {
    for (const record of added) {
      const { event: name, nodeId: node, timeMs: wallMs, formerClusterId, ...rest } = record;
      const fields = {
        ...rest,
        ...(node > 0 && { node }),
        ...(formerClusterId && { formerClusterId }),
      };
      const message = recoveryText(record);
      this.#node.logger.keep(recoveryKey(record), { name, message, fields, wallMs });
    }
    this.#parts.blackBox()?.setRecoveries(this.records);
  }

  /** Waits for the driver, because the bootstrap writes the identity file without a queue. */
  #save(): void {
    if (this.#isSaved || this.#node.running === null) return;
    this.#isSaved = true;
    this.#parts.members.saveRecoveries(this.records);
  }
}
