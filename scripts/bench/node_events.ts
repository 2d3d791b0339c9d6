/**
 * Helpers to find nodes by role, restart a follower and wait for an applied index.
 *
 * @module
 */
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import type { Cluster } from "./cluster.ts";

const LIMIT_MS = 900_000;

/** The position of the node at an address, counted from 0. */
export function positionOf(cluster: Cluster, address: string): number {
  return cluster.nodes.findIndex((node) => node.address === address);
}

/** Identifies a node by role, so that rounds with different leaders are comparable. */
export interface NodeRole {
  /** `leader`, `follower 1`, … */
  readonly role: string;
  readonly position: number;
}

/** Lists all nodes with their roles, leader first. */
export function rolesOf({ nodes }: Cluster, leader: number): NodeRole[] {
  return nodes.map((_, distance) => ({
    role: distance === 0 ? "leader" : `follower ${distance}`,
    position: (leader + distance) % nodes.length,
  }));
}

/** The position of any follower, or of the only node in a single-node cluster. */
export async function followerOf(cluster: Cluster): Promise<number> {
  const leader = positionOf(cluster, (await cluster.leader()).address);
  return (leader + 1) % cluster.nodes.length;
}

export async function secondsUntilApplied(
  cluster: Cluster,
  { position, index }: { readonly position: number; readonly index: number },
): Promise<number> {
  const startMs = performance.now();
  await eventually({
    what: `node ${position + 1} to apply ${index}`,
    withinMs: LIMIT_MS,
    look: async () => {
      const applied = await cluster.appliedIndex(cluster.nodes[position]!);
      return applied !== null && applied >= index || null;
    },
  });
  return (performance.now() - startMs) / 1000;
}

/** Kills and restarts a follower. Returns its new pid and the seconds until it has caught up. */
export async function restartFollower(cluster: Cluster): Promise<{ pid: number; seconds: number }> {
  const position = await followerOf(cluster);
  const index = (await cluster.appliedIndex(cluster.nodes[position]!)) ?? 0;
  await cluster.kill(position);
  cluster.spawn(position);
  const seconds = await secondsUntilApplied(cluster, { position, index });
  return { pid: cluster.nodes[position]!.pid, seconds };
}
