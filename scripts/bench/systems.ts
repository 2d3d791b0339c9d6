import { join } from "node:path";
import { craftSystem } from "./against/craft_system.ts";
import { etcdByClientv3System, etcdByJsonSystem, etcdSystem } from "./against/etcd_system.ts";
import { hashicorpSystem } from "./against/hashicorp_system.ts";
import {
  minimalSystem,
  raftByApiSystem,
  raftByClientv3System,
  raftByEtcdSystem,
  raftSystem,
} from "./against/raft_system.ts";
import type { System } from "./cluster.ts";
import { repositoryRoot, toolsPath } from "./repository.ts";

const cli = join(repositoryRoot, "cli.ts");

/** The first system is the baseline for ratios. */
export const systems: readonly System[] = [
  raftSystem("raft"),
  raftSystem("node", ["node", "--import", "tsx", cli]),
  raftSystem("deno", [join(toolsPath, "deno"), "run", "-A", cli]),
  raftSystem("bun", [join(toolsPath, "bun"), cli]),
  raftByApiSystem,
  raftByEtcdSystem,
  raftByClientv3System,
  etcdSystem,
  etcdByClientv3System,
  etcdByJsonSystem,
  hashicorpSystem,
  craftSystem,
  minimalSystem,
];
