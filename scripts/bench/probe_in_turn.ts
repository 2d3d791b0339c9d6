import { elapse } from "../../tests/e2e/kit/eventually.ts";
import type { ClusterNode, Prober } from "./cluster.ts";
import type { KeyValueConnection } from "./own_load.ts";

/** Timeout for one attempt on one node. The caller retries until a write is acknowledged. */
const ATTEMPT_MS = 30;
const PAUSE_MS = 2;

/** A writer that tries the nodes round-robin, for clients that cannot find the leader. */
export function probeInTurn(
  nodes: readonly ClusterNode[],
  connect: (address: string) => KeyValueConnection,
): Prober {
  const connections: (KeyValueConnection | null)[] = nodes.map(() => null);
  const key = new TextEncoder().encode("probe-key-000000");
  const value = new Uint8Array(128).fill(118);
  let position = 0;

  const attempt = async (): Promise<boolean> => {
    const connection = connections[position] ??= connect(nodes[position]!.address);
    const done = await Promise.race([
      new Promise<boolean>((resolve) => {
        connection.put(key, value, {
          succeeded: () => resolve(true),
          failed: () => resolve(false),
        });
      }),
      elapse(ATTEMPT_MS).then(() => null),
    ]);
    if (done === true) return true;
    // Reconnect after a failure, but keep a connection that only timed out.
    if (done === false) {
      connection.close();
      connections[position] = null;
    }
    position = (position + 1) % nodes.length;
    await elapse(PAUSE_MS);
    return false;
  };

  return {
    put: attempt,
    close: () => {
      for (const connection of connections) connection?.close();
    },
  };
}
