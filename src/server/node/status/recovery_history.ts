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
import type { BlackBox } from "../../black_box/black_box.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import { dialerProblem } from "../../../wire/security/node_identity.ts";
import type { InboundConnection } from "../../../core/transport/transport.ts";
import {
  latestRecoveries,
  recoveryKey,
  type RecoveryRecord,
  recoveryText,
} from "../../../base/recovery_record.ts";
import type { Dependencies } from "../dependencies.ts";
import { anyCluster, tryHandshake, tryStatus } from "../cluster/probe_node.ts";
import type { IdentityWriter } from "../cluster/identity_writer.ts";

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "directory" | "storage">
  & Dependencies<"driver" | "ownAddress">
  & {
    readonly identityWriter: IdentityWriter;
    readonly blackBox: () => BlackBox | null;
  };

export class RecoveryHistory {
  /** Oldest first. */
  records: readonly RecoveryRecord[];
  readonly #deps: Deps;
  #isSaved = true;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.records = deps.directory.identity.recoveries ?? [];
  }

  add(records: readonly RecoveryRecord[] = []): void {
    const before = this.records;
    const merged = latestRecoveries([...before, ...records]);
    const added = merged.filter((record) => !before.includes(record));
    if (added.length === 0) return;
    this.records = merged;
    this.#isSaved = false;
    this.report(added);
    this.save();
  }

  /** Records that a cluster with this name was retired just now. */
  addRetirement(
    retired: { readonly clusterId: ClusterId; readonly nodeId: NodeId; readonly index: Index },
  ): RecoveryRecord {
    const timeMs = Math.floor(this.#deps.clock.wallMs());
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

  /** Accepts the notice of `retireOwnCluster`. With TLS, it must come from a node and not from a client. */
  receiveRetirement({ hello, stream: { certificate } }: InboundConnection): void {
    const { clusterId, clusterName } = this.#deps.directory.identity;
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
  async retireOwnCluster(otherSides: readonly Address[]): Promise<void> {
    const { clock, directory: { identity }, ownAddress, runtime, storage: { log } } = this.#deps;
    const { clusterId, nodeId } = identity;
    const record = this.addRetirement({ clusterId, nodeId, index: log.lastIndex });
    const hello = { ...helloOfClient(identity), address: ownAddress(), recoveries: [record] };
    const ending = new AbortController();
    const { signal } = ending;
    const notified = new Set<Address>();
    const notify = async (address: Address): Promise<void> => {
      if (notified.has(address) || splitAddress(address) === null) return;
      notified.add(address);
      // The node rejects the handshake, because it names another cluster id.
      await tryHandshake(runtime, { address, hello, signal, timeoutMs: RETIRE_NOTICE_MS });
    };
    const notifySide = async (address: Address): Promise<void> => {
      const status = await tryStatus(runtime, anyCluster(identity, { address, signal }));
      if (status?.clusterName !== identity.clusterName || status.clusterId === clusterId) return;
      await Promise.all([address, ...status.members.map((one) => one.address)].map(notify));
    };
    await Promise.race([
      Promise.all([...new Set(otherSides)].map(notifySide)),
      pause(RETIRE_NOTICE_MS, { clock, signal }),
    ]);
    ending.abort();
  }

  /** Call this at startup, to report the stored records. */
  report(added: readonly RecoveryRecord[] = this.records): void {
    for (const record of added) {
      const { event: name, nodeId: node, timeMs: wallMs, formerClusterId, ...rest } = record;
      const fields = {
        ...rest,
        ...(node > 0 && { node }),
        ...(formerClusterId && { formerClusterId }),
      };
      const message = recoveryText(record);
      this.#deps.logger.pinEvent(recoveryKey(record), { name, message, fields, wallMs });
    }
    this.#deps.blackBox()?.setRecoveries(this.records);
  }

  /** Does nothing before the driver starts, because a bootstrap bypasses the `IdentityWriter`. */
  save(): void {
    if (this.#isSaved || this.#deps.driver() === null) return;
    this.#isSaved = true;
    this.#deps.identityWriter.saveUnlessClosed({ recoveries: this.records });
  }
}
