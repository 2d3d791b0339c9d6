/**
 * Empties the data directory for a node that `raft demo` adds to its cluster. The demo can reuse
 * the id of an earlier node, and with it a directory that still has that node's data.
 *
 * With `--keep DIR`, the user chooses the location, so the directory could also hold data that
 * matters. It is therefore erased only if its identity file shows that it belongs to this demo.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { inspectDirectory } from "../../../core/storage/directory/data_directory.ts";
import { eraseNodeData } from "../../../core/storage/directory/erase_directory.ts";
import { readIdentity } from "../../../core/storage/directory/identity_file.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

interface DemoCluster {
  readonly clusterName: string;
  /** The data directory of a current member, which has the cluster's id. */
  readonly memberPath: string;
}

/**
 * Erases the data that an earlier node of the demo has left in `path`. Throws if `path` has
 * unrelated files, or the data of another cluster.
 */
export async function eraseEarlierNode(
  runtime: Runtime,
  path: string,
  demo: DemoCluster,
): Promise<void> {
  await runtime.files.makeDirectory(path);
  const { hasIdentity } = await inspectDirectory(runtime.files, path);
  // No node was created here, so there is nothing to erase. `inspectDirectory` has already rejected
  // a directory with unrelated files.
  if (!hasIdentity) return;
  const found = await readIdentity(runtime, path);
  const member = await readIdentity(runtime, demo.memberPath);
  // A node that never finished joining has no cluster id, so its cluster's name must match instead.
  const wasJoining = found.clusterId === "" && found.clusterName === demo.clusterName;
  if (found.clusterId !== member.clusterId && !wasJoining) {
    throw new CommandFailure(`cannot use "${path}" for a new node of the demo`, {
      exit: ExitCode.refused,
      why: ["it has the data of another cluster"],
      fix: ["use a new directory: raft demo --keep DIR"],
    });
  }
  await eraseNodeData(runtime.files, path);
}
