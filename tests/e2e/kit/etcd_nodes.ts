/**
 * A cluster without TLS that serves the etcd API, with one node for each given port.
 *
 * @module
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "./eventually.ts";
import { findFreePorts } from "./free_ports.ts";
import { OwnProcess } from "./own_process.ts";
import { cleanEnvironment, raftCommand } from "./run_raft.ts";
import { plainVariables } from "./tls_everywhere.ts";

export interface EtcdNode {
  /** The `HOST:PORT` of the etcd API. */
  readonly endpoint: string;
  readonly process: OwnProcess;
}

/** Starts the nodes, with data and logs in `folder`. They exit when this process exits. */
export async function startEtcdNodes(
  folder: string,
  ports: readonly (number | string)[],
  variables: Readonly<Record<string, string>> = {},
): Promise<readonly EtcdNode[]> {
  const own = (await findFreePorts(ports.length)).map((port) => `127.0.0.1:${port}`);
  const peers = own.map((address, position) => `${position + 1}=${address}`).join(",");
  return ports.map((port, position) => {
    const id = String(position + 1);
    const endpoint = `127.0.0.1:${port}`;
    const process = new OwnProcess({
      command: [
        ...[...raftCommand, "start", "--id", id, "--data", join(folder, id)],
        ...["--listen", own[position]!, "--peers", peers, "--etcd", endpoint],
        ...["--log-format", "text", "--stop-with-input"],
      ],
      logPath: join(folder, `${id}.log`),
      environment: { ...cleanEnvironment(), ...plainVariables, ...variables },
    });
    return { endpoint, process };
  });
}

/** Kills the leader and returns its etcd endpoint. */
export async function killLeader(nodes: readonly EtcdNode[]): Promise<string> {
  for (const { endpoint, process: node } of nodes) {
    const answer = await fetch(`http://${endpoint}/v3/maintenance/status`, {
      method: "POST",
      body: "{}",
    });
    const { leader, header } = await answer.json();
    if (leader !== header.member_id) continue;
    await node.kill();
    return endpoint;
  }
  assert.fail("No node leads");
}

/** Waits until the server, which may also be a real etcd, has a leader. */
export async function healthy(endpoint: string): Promise<void> {
  await eventually({
    what: `${endpoint} to be healthy`,
    look: async () => {
      const answer = await fetch(`http://${endpoint}/health`).catch(() => null);
      await answer?.arrayBuffer();
      return answer?.ok || null;
    },
  });
}
