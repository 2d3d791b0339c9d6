/**
 * Logs an event for each committed configuration, and for each upgrade of the state machine version.
 *
 * @module
 */
import { machineVersionOf } from "../../../base/types.ts";
import { allMembers, isVoter } from "../../../core/consensus/quorum.ts";
import type { Journal } from "../../observability/journal.ts";
import type { Consensus } from "../../../core/consensus/consensus.ts";

export class MembershipEvents {
  readonly #consensus: Consensus;
  readonly #logger: Journal;
  /** True until the latest configuration is logged. */
  #hasUnloggedConfiguration = true;
  #loggedVersion: number;

  constructor(consensus: Consensus, logger: Journal) {
    this.#consensus = consensus;
    this.#logger = logger;
    this.#loggedVersion = machineVersionOf(consensus.membership.latest.configuration);
  }

  configurationChanged(): void {
    this.#hasUnloggedConfiguration = true;
    this.logIfCommitted();
  }

  logIfCommitted(): void {
    if (!this.#hasUnloggedConfiguration) return;
    const { latest, committed } = this.#consensus.membership;
    const { index, configuration } = latest;
    if (index !== committed?.index || configuration.votersOld.length > 0) return;
    this.#hasUnloggedConfiguration = false;
    const { drained, format } = configuration;
    const members = allMembers(configuration).map(({ id, address }) => {
      const kind = id === configuration.witness && { witness: true };
      const spare = configuration.spares?.includes(id) === true && { spare: true };
      return { id, address, voter: isVoter(configuration, id), ...kind, ...spare };
    });
    this.#logger.recordEvent("members", "Cluster membership updated", {
      index,
      members,
      drained,
      format,
    });
    const machineVersion = machineVersionOf(configuration);
    if (machineVersion <= this.#loggedVersion) return;
    this.#loggedVersion = machineVersion;
    const fields = { event: "machine_version", machineVersion, index };
    this.#logger.info("State machine version upgraded", fields);
  }
}
