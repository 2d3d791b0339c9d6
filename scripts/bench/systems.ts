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

/** Only the load generators and the probers get the credentials, so the other scenarios cannot connect. */
function secured(name: string, system: System, security: string): System {
  return {
    ...system,
    name,
    scenarios: ["put", "get", "failover", "death"],
    describe: () => `${system.describe()}, ${security}`,
    create: (options) => system.create({ ...options, isSecured: true }),
  };
}

export const systems: readonly System[] = [
  raftSystem("raft"),
  raftSystem("node", ["node", cli]),
  raftSystem("deno", [join(toolsPath, "deno"), "run", "-A", cli]),
  raftSystem("bun", [join(toolsPath, "bun"), cli]),
  secured("raft-secret", raftSystem("raft"), "with a cluster secret"),
  raftByApiSystem,
  raftByEtcdSystem,
  raftByClientv3System,
  etcdSystem,
  secured("etcd-tls", etcdSystem, "with mutual TLS"),
  etcdByClientv3System,
  etcdByJsonSystem,
  hashicorpSystem,
  craftSystem,
  minimalSystem,
];
