import { findFreePorts } from "../../../tests/e2e/kit/free_ports.ts";
import { nodeCountOf, type System } from "../cluster.ts";
import { FramedCluster } from "./framed_cluster.ts";
import { GoProgram } from "./go_program.ts";

const program = new GoProgram({
  name: "hashicorp",
  packages: "golang-go golang-github-hashicorp-raft-boltdb-dev",
});

/** A small server on hashicorp/raft; see hashicorp/main.go. */
class HashicorpCluster extends FramedCluster {
  protected override nodeCommand(position: number): readonly string[] {
    const { electionTimeoutMs, compaction } = this.options;
    const { address, dataPath } = this.nodes[position]!;
    return [
      ...[program.path, "-id", String(position + 1), "-data", dataPath],
      ...["-listen", address, "-peers", this.peers],
      ...["-election-timeout", `${electionTimeoutMs}ms`, `-compaction=${compaction}`],
    ];
  }
}

/** hashicorp/raft with its BoltDB store, built from the sources in Debian's packages. */
export const hashicorpSystem: System = {
  name: "hashicorp",
  describe: () => "hashicorp/raft with raft-boltdb, behind scripts/bench/against/hashicorp/main.go",
  missing: () => program.build(),
  create: async (options) =>
    new HashicorpCluster(options, await findFreePorts(2 * nodeCountOf(options))),
};
