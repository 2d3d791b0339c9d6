/**
 * Logs an event for each committed configuration, and for each upgrade of the state machine version.
 *
 * @module
 */
import { MACHINE_VERSION_MIN, machineVersionOf } from "../../../base/types.ts";
import { allMembers, isVoter } from "../../../core/consensus/quorum.ts";
import type { Members } from "../cluster/members.ts";
import type { NodeService } from "../node_service.ts";
import type { ThisNode } from "../this_node.ts";

export class MembershipEvents implements NodeService {
  readonly #node: ThisNode;
  readonly #members: Members;
  /** True until the latest configuration is logged. */
  #isPending = true;
  #loggedVersion = MACHINE_VERSION_MIN;

  constructor(node: ThisNode, members: Members) {
    this.#node = node;
    this.#members = members;
  }

  onCoreCreated(): void {
    this.#loggedVersion = this.#members.inForce.machineVersion;
  }

  configurationChanged(): void {
    this.#isPending = true;
    this.logIfCommitted();
  }

  logIfCommitted(): void {
    if (!this.#isPending) return;
    const { latest, committed } = this.#node.running!.consensus.membership;
    const { index, configuration } = latest;
    if (index !== committed?.index || configuration.votersOld.length > 0) return;
    this.#isPending = false;
    const { drained, format } = configuration;
    const members = allMembers(configuration).map(({ id, address }) => {
      const kind = id === configuration.witness && { witness: true };
      const spare = configuration.spares?.includes(id) === true && { spare: true };
      return { id, address, voter: isVoter(configuration, id), ...kind, ...spare };
    });
    this.#node.logger.note("members", "Cluster membership updated", {
      index,
      members,
      drained,
      format,
    });
    const machineVersion = machineVersionOf(configuration);
    if (machineVersion <= this.#loggedVersion) return;
    this.#loggedVersion = machineVersion;
    const fields = { event: "machine_version", machineVersion, index };
    this.#node.logger.info("State machine version upgraded", fields);
  }
}
