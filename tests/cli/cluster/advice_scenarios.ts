/** For each finding of the health report: how to cause it, and how to follow its advice. */
import assert from "node:assert/strict";
import { EFFECT_MARKS_MAX } from "../../../src/base/limits.ts";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import type { ActionCode, FindingCode } from "../../../src/wire/messages/health_verdict.ts";
import { LAG_MAX } from "../../../src/client/health/tolerance.ts";
import { healthyDisk } from "../../../src/tools/simulator/world/simulated_disk.ts";
import { DEFAULT_SQL_LIMITS } from "../../../src/stores/sql/protocol/sql_limits.ts";
import { pipelineOf } from "../../stores/sql/simulation/stand_in.ts";
import { ManualMemory } from "../../kit/manual_memory.ts";
import { nodeAddress } from "../node_lines.ts";
import {
  type AdviceWorld,
  APPLICATION,
  FIND,
  JOIN,
  PEERS,
  TYPED,
  typedMachine,
} from "./advice_world.ts";

export interface Scenario {
  /** The findings that the fault causes, and that the advice removes. */
  readonly findings: readonly FindingCode[];
  /**
   * The code of the advised action, or a pattern for the advice in a finding's message. The first
   * group of a pattern captures the command.
   */
  readonly advice: ActionCode | RegExp;
  cause(world: AdviceWorld): Promise<unknown>;
  /** `command` is the printed command without `raft`. It is empty if the advice has none. */
  follow(world: AdviceWorld, command: string): unknown;
}

/** Long enough for `raft health` to observe a state that ends with the next election. */
const SLOW = "--election-timeout 5s";
const COUNTER = "--state-machine counter.ts";
const SQL = "--state-machine sql.ts";
const MIB = 1024 * 1024;
const SMALL_SEGMENTS = "--segment-bytes 64KiB";
const BACKUP = "--cluster prod --backup backups --backup-every 10s";
const AUTOPILOT = "--voters 3 --replace-after 4s";

/** Such a disk can hold a SQL database of 6.1 MiB. */
const SMALL_DISK_BYTES = 32 * MIB;

async function formWithSmallDisks(world: AdviceWorld, ids: readonly number[]): Promise<void> {
  for (const id of ids) world.host(id).disk.faults.capacityBytes = SMALL_DISK_BYTES;
  await world.form(3, `${SQL} ${SMALL_SEGMENTS}`);
  await world.pass(5_000);
}

/** Grows the database of a single node to 1 MiB. */
async function fillDatabase(world: AdviceWorld, maxBytes: number): Promise<void> {
  world.sqlMaxBytes = maxBytes;
  await world.form(1, SQL);
  assert.equal(await world.resizeDatabase(MIB), "ok");
}

/** `plan` schedules `ring`, which schedules itself for the date that `next` returns. */
const withTimer = (next: (count: number) => number): never =>
  typedMachine()
    .command("ring", (state, { schedule }) => schedule.ring({ at: next(++state.count) }))
    .command("plan", (_, { schedule }) => schedule.ring({ at: 0 })) as never;

const run = (world: AdviceWorld, command: string) => world.exec(command);
const wait = (): void => {};
const repairNetwork = (world: AdviceWorld) => world.world.network.mendAll();

async function diagnoseNetwork(world: AdviceWorld, command: string): Promise<void> {
  await world.exec(command);
  repairNetwork(world);
}

/** The finding must end through the kill, before any timeout could end it. */
async function killBlockers(world: AdviceWorld, command: string): Promise<void> {
  const { items: [{ id }] } = await world.document(command);
  await world.exec(`sql kill ${id}`);
  await world.pass(500);
  await world.exec("health");
}

function startNode(number: number): Scenario["follow"] {
  return (world, command) => world.startOn(number, command.replace("DIR", "data"));
}

/** Runs `raft member replace`, and then the start command that it prints. */
async function replaceWithNode4(world: AdviceWorld, command: string): Promise<void> {
  const { next } = await world.document(command.replace("NEW HOST:PORT", `4 ${nodeAddress(4)}`));
  world.startOn(4, next.replace(/^raft /, ""));
  world.endpoints = [1, 4].map(nodeAddress);
}

async function removeNode(world: AdviceWorld, command: string): Promise<void> {
  const { address } = await world.document(command);
  world.endpoints = world.endpoints.filter((one) => one !== address);
}

/** Recovers from node 1, with the command that `raft recover plan` prints. */
async function recover(world: AdviceWorld, command: string): Promise<void> {
  world.kill(1);
  const plan = await world.execOn(1, command.replace("DIR…", "data"));
  await world.execOn(
    1,
    /raft (recover apply .*--confirm \w+)/.exec(plan)?.[1] ?? assert.fail(plan),
  );
  world.up(1);
}

async function loseThirdVoter(world: AdviceWorld): Promise<void> {
  await world.form();
  world.kill(3);
}

async function loseSecondServer(world: AdviceWorld, fills: number): Promise<void> {
  await world.formWithWitness();
  world.kill(2);
  await world.fill(fills);
}

async function fillStore(world: AdviceWorld, quota: string): Promise<void> {
  await world.form();
  await world.exec(`quota set ${quota}`);
  await world.fill(2);
}

async function breakWitnessDisk(world: AdviceWorld): Promise<void> {
  await world.formWithWitness();
  world.breakWrites(3, "data");
}

async function drainTwo(world: AdviceWorld): Promise<void> {
  await world.form();
  for (const id of [2, 3]) await world.exec(`drain ${id}`);
}

const TLS_FILES = "--tls-ca ca.crt --tls-cert node.crt --tls-key node.key";
const REVOCATION_LIST = new TextEncoder().encode(`${"a".repeat(32)}\nend\n`);

export const scenarios: Readonly<Record<string, Scenario>> = {
  "all nodes are stopped": {
    findings: ["no_response"],
    advice: "check_client_access",
    cause: (world) => world.form(1).then(() => world.kill(1)),
    follow: (world) => world.up(1),
  },
  "an election takes long": {
    findings: ["no_leader"],
    advice: "wait",
    async cause(world) {
      await world.form(5);
      for (const id of [2, 3, 4, 5]) world.host(id).disk.stall(1_500);
      world.up(1);
    },
    follow: wait,
  },
  "the leader is cut off": {
    findings: ["leader_unconfirmed"],
    advice: "wait",
    cause: (world) => world.form(3, SLOW).then(() => world.cut(1, 2, 3)),
    follow: repairNetwork,
  },
  "a majority is stopped while a node is drained and the store is full": {
    findings: ["no_quorum", "no_leader"],
    advice: "start_node",
    async cause(world) {
      await fillStore(world, "64KiB");
      await world.exec("drain 3");
      world.kill(2);
    },
    async follow(world) {
      world.up(2);
      await world.exec("quota set 1MiB -t 20s");
    },
  },
  "one voter is stopped and another is cut off": {
    findings: ["no_quorum", "no_leader", "member_unreachable"],
    advice: "start_node",
    async cause(world) {
      await world.form();
      world.kill(2);
      world.host(3).crash("power_loss");
    },
    async follow(world) {
      world.up(2);
      await world.exec("put a 1 -t 20s");
      world.up(3);
    },
  },
  "no voters are connected": {
    findings: ["no_quorum", "link_down"],
    advice: "check_network",
    async cause(world) {
      await world.form();
      world.cut(1, 2, 3);
      world.cut(2, 3);
      await world.pass(10_000);
    },
    follow: repairNetwork,
  },
  "two of three nodes with fixed ids return without data": {
    findings: ["no_quorum", "member_down"],
    advice: "recover_cluster",
    async cause(world) {
      await world.form();
      await world.wipe(2, 3);
    },
    follow: recover,
  },
  "two of three nodes with discovery return without data": {
    findings: ["no_quorum", "member_down", "uninitialized_node"],
    advice: "recover_cluster",
    async cause(world) {
      await world.formByDiscovery(3, AUTOPILOT);
      await world.wipe(2, 3);
    },
    follow: recover,
  },
  "a voter is stopped": {
    findings: ["member_down"],
    advice: "start_node",
    cause: loseThirdVoter,
    follow: startNode(3),
  },
  "a voter with discovery is stopped": {
    findings: ["member_down"],
    advice: "start_node",
    cause: (world) => world.formByDiscovery(3, "--voters 3").then(() => world.kill(3)),
    follow: startNode(3),
  },
  "a voter is lost": {
    findings: ["member_down"],
    advice: "replace_member",
    cause: loseThirdVoter,
    follow: replaceWithNode4,
  },
  "a learner is lost": {
    findings: ["member_down"],
    advice: "replace_member",
    async cause(world) {
      await world.form();
      await world.exec("member demote 3");
      world.kill(3);
    },
    follow: removeNode,
  },
  "one of four voters is lost": {
    findings: ["member_down"],
    advice: "remove_member",
    cause: (world) => world.form(4).then(() => world.kill(4)),
    follow: removeNode,
  },
  "one of five voters is switched off after --voters was lowered to 3": {
    findings: ["member_down"],
    advice: "remove_member",
    async cause(world) {
      await world.formByDiscovery(5, "--voters 5");
      for (const id of [1, 2, 3, 4]) world.up(id, `${FIND} ${AUTOPILOT}`);
      world.kill(5);
      await world.pass(15_000);
      assert.doesNotMatch(await world.exec("health", 4), /spare/);
    },
    follow: removeNode,
  },
  "a host is off": {
    findings: ["member_unreachable"],
    advice: "check_node",
    cause: (world) => world.form().then(() => world.host(3).crash("power_loss")),
    follow: (world) => world.up(3),
  },
  "a voter fails, and a spare is ready": {
    findings: ["member_down"],
    advice: "wait",
    async cause(world) {
      await world.formByDiscovery(4, AUTOPILOT);
      world.kill(3);
    },
    follow: wait,
  },
  "a voter fails, and there is no spare": {
    findings: ["voters_missing", "member_down"],
    advice: /start another node with the same command/,
    cause: (world) => world.formByDiscovery(3, AUTOPILOT).then(() => world.kill(3)),
    follow: (world) => world.up(4, `${FIND} ${AUTOPILOT}`),
  },
  "a spare that holds back an upgrade is lost": {
    findings: ["removal_blocked"],
    advice: /raft (member remove \d+)/,
    async cause(world) {
      world.formatFloor = 13;
      await world.formByDiscovery(4, `${AUTOPILOT} --hold-format`);
      for (const id of [1, 2, 3]) world.up(id, `${FIND} ${AUTOPILOT}`);
      world.kill(4);
    },
    follow: removeNode,
  },
  "the client cannot reach a node": {
    findings: ["unreachable_from_client"],
    advice: "check_client_access",
    cause: (world) => world.form().then(() => world.hiddenFromClients.add("node-3")),
    follow: (world) => world.hiddenFromClients.clear(),
  },
  "another cluster runs at the address of a member": {
    findings: ["client_denied"],
    advice: "check_client_access",
    async cause(world) {
      await world.form();
      world.endpoints = [nodeAddress(1)];
      world.up(3, "--id 9 --bootstrap --cluster other --data other");
    },
    follow: (world) => world.up(3, "--id 3"),
  },
  "clients fill the connection limit of every node": {
    findings: ["clients_blocked", "connection_limit"],
    advice: "check_node",
    cause: (world) => world.form(3, "--connections-max 32").then(() => world.flood(1, 2, 3)),
    follow: (world) => world.kill(APPLICATION),
  },
  "clients fill the connection limit of one node": {
    findings: ["connection_limit"],
    advice: "check_node",
    cause: (world) => world.form(3, "--connections-max 32").then(() => world.flood(3)),
    follow: (world) => world.up(3, "--id 3"),
  },
  "the leader has no connection to a follower": {
    findings: ["member_disconnected"],
    advice: "check_network",
    cause: (world) => world.form().then(() => world.cut(1, 3)),
    follow: diagnoseNetwork,
  },
  "two followers have no connection": {
    findings: ["link_down"],
    advice: "check_network",
    cause: (world) => world.form().then(() => world.cut(2, 3)),
    follow: diagnoseNetwork,
  },
  "a follower misses some heartbeats": {
    findings: ["member_not_following"],
    advice: "wait",
    cause: (world) => world.form(3, SLOW).then(() => world.cut(1, 3)),
    follow: repairNetwork,
  },
  "a repaired voter waits for the member list": {
    findings: ["member_not_admitted"],
    advice: "wait",
    async cause(world) {
      await loseThirdVoter(world);
      await world.execOn(3, "recover rejoin --data data --force --keep-nothing");
      world.cut(3, 1, 2);
      world.up(3);
    },
    follow: repairNetwork,
  },
  "the disk of a follower is rolled back": {
    findings: ["member_rolled_back"],
    advice: "replace_member",
    async cause(world) {
      await world.form(3, SLOW);
      await world.exec("transfer 1");
      const [disk, olderCopy] = [world.host(3).disk, world.host(4).disk];
      olderCopy.copyFrom(disk);
      await world.exec("put a 1");
      await world.exec("wait member 3 caught-up");
      world.kill(3);
      disk.copyFrom(olderCopy);
      world.up(3);
      await world.pass(3_000);
      await world.exec("wait safe-to-stop 3");
      for (const line of ["wait safe-to-stop 2", "wait member 3 caught-up", "drain 2"]) {
        await assert.rejects(world.exec(`${line} -t 1s`), line);
      }
    },
    async follow(world, command) {
      world.kill(3);
      await world.execOn(3, command.replace("DIR", "data"));
      world.up(3);
    },
  },
  "a follower is far behind": {
    findings: ["member_lagging"],
    advice: "wait",
    async cause(world) {
      await world.form(1);
      world.up(2, `--id 2 --learner ${JOIN}`);
      await world.exec("wait member 2 caught-up -t 20s");
      world.host(2).disk.stall(30_000);
      const client = new RaftClient({
        runtime: world.beside(1).boot(),
        endpoints: world.endpoints,
      });
      const store = new KeyValueClient(client);
      for (let count = 0; count <= LAG_MAX; count += 2_000) {
        await world.settle(Promise.all(Array.from({ length: 2_000 }, () => store.put("a", ""))));
      }
    },
    follow: wait,
  },
  "a restarted node replays its log slowly": {
    findings: ["apply_behind"],
    advice: "wait",
    async cause(world) {
      await world.form();
      await world.exec("put a 1");
      world.cut(2, 1, 3);
      world.up(2);
      await world.pass(200);
      const { faults } = world.host(2).disk;
      faults.readLatency = { minMs: 6_000, typicalMs: 6_000, tailChance: 0, tailMs: 0 };
      repairNetwork(world);
      await world.pass(2_000);
      faults.readLatency = healthyDisk().readLatency;
    },
    follow: wait,
  },
  "a membership change waits for a slow disk": {
    findings: ["membership_change"],
    advice: "wait",
    async cause(world) {
      await world.form(3, SLOW);
      world.host(2).disk.stall(5_000);
      world.start("member demote 3");
    },
    follow: wait,
  },
  "a node is drained": {
    findings: ["drained"],
    advice: "undrain",
    cause: (world) => world.form().then(() => world.exec("drain 3")),
    follow: run,
  },
  "two nodes are drained": {
    findings: ["single_voter"],
    advice: "undrain",
    cause: drainTwo,
    follow: run,
  },
  "the disks of a majority are full": {
    findings: ["writes_blocked", "disk_full"],
    advice: "check_disk",
    async cause(world) {
      await world.form(3, SMALL_SEGMENTS);
      for (const id of [2, 3]) world.host(id).disk.faults.capacityBytes = 0;
      await world.fill(5);
    },
    follow(world) {
      for (const id of [2, 3]) world.host(id).disk.faults.capacityBytes = Infinity;
    },
  },
  "a disk stalls until it is repaired": {
    findings: ["disk_stalled"],
    advice: "check_disk",
    async cause(world) {
      await world.form();
      world.host(3).disk.stall(10_000);
      await world.exec("put a 1");
    },
    follow: wait,
  },
  "a data directory is moved": {
    findings: ["data_directory_lost"],
    advice: /put it back/,
    cause: (world) => world.form().then(() => world.rename(3, "data", "moved")),
    follow: (world) => world.rename(3, "moved", "data"),
  },
  "the data directory of the last running voter is lost": {
    findings: ["data_directory_lost", "no_quorum"],
    advice: "save_backup",
    async cause(world) {
      await world.form(2);
      await world.exec("put a 1");
      world.kill(2);
      await world.rename(1, "data", "lost");
      await world.pass(10_000);
    },
    async follow(world, command) {
      await world.execOn(1, command.replace("FILE", "saved"));
      world.kill(1);
      await world.execOn(1, "snapshot restore saved --data restored --id 1");
      world.up(1, "--id 1 --data restored");
      world.endpoints = [nodeAddress(1)];
      await world.exec("get a -t 20s");
    },
  },
  "a follower cannot store the leader's snapshot": {
    findings: ["snapshot_failed"],
    advice: "check_disk",
    async cause(world) {
      await world.form(3, `${SMALL_SEGMENTS} --trailing-entries 0`);
      world.kill(3);
      await world.fill(4);
      await world.exec("snapshot trigger 1");
      await world.pass(30_000);
      world.breakWrites(3, "snapshots/");
      world.up(3);
    },
    follow: (world) => world.breakWrites(3, null),
  },
  "the store is nearly full": {
    findings: ["store_nearly_full"],
    advice: /raft (quota set SIZE)/,
    cause: (world) => fillStore(world, "86KiB"),
    follow: (world, command) => world.exec(command.replace("SIZE", "1MiB")),
  },
  "the store is full": {
    findings: ["store_full"],
    advice: /raft (quota set SIZE)/,
    cause: (world) => fillStore(world, "64KiB"),
    follow: (world, command) => world.exec(command.replace("SIZE", "1MiB")),
  },
  "typed state fills the memory": {
    findings: ["memory_low"],
    advice: /raise the limit/,
    async cause(world) {
      const memory = world.host(1).memory = new ManualMemory(256 * MIB);
      memory.liveBytes = () => 240 * MIB;
      await world.form(1, TYPED);
    },
    follow: (world) => (world.host(1).memory as ManualMemory).limitBytes *= 2,
  },
  "every state machine fails on an entry": {
    findings: ["all_stuck", "stuck"],
    advice: /restart the nodes one at a time with code that can apply it/,
    async cause(world) {
      for (const id of [1, 2, 3]) world.steps.set(id, 0);
      await world.form(3, COUNTER);
      await world.run("propose add -t 5s");
    },
    async follow(world) {
      world.steps.clear();
      for (const id of [1, 2, 3]) {
        world.up(id);
        await world.pass(3_000);
      }
    },
  },
  "one state machine diverges": {
    findings: ["state_divergence"],
    advice: /raft (recover rejoin --data DIR)/,
    async cause(world) {
      world.steps.set(3, 2);
      await world.form(3, COUNTER);
      for (let count = 0; count < 3; count += 1) {
        await world.exec("propose add");
        await world.pass(6_000);
      }
      // The repair is not advised while the diverged node is needed for the quorum.
      world.kill(2);
      await world.pass(1_000);
      assert.doesNotMatch(await world.exec("status"), /recover rejoin/);
      world.up(2);
      await world.pass(3_000);
    },
    async follow(world, command) {
      world.kill(3);
      await world.execOn(3, command.replace("DIR", "data"));
      world.steps.clear();
      world.up(3);
    },
  },
  "one node runs another state machine": {
    findings: ["state_machine_mismatch"],
    advice: /start all nodes with the same --state-machine/,
    async cause(world) {
      // A node with another kind of state machine could not join.
      await world.form(2, "--state-machine store.ts");
      world.up(3, `--id 3 ${JOIN}`);
    },
    follow: (world) => world.up(3, `--id 3 ${JOIN} --state-machine store.ts`),
  },
  "a server of a cluster with a witness is stopped": {
    findings: ["witness_active", "witness_filling"],
    advice: "start_node",
    cause: (world) => loseSecondServer(world, 1),
    follow: (world) => world.up(2),
  },
  "a server of a cluster with a witness is lost": {
    findings: ["witness_active", "member_down"],
    advice: "replace_member",
    cause: (world) => loseSecondServer(world, 1),
    follow: replaceWithNode4,
  },
  "the witness is full": {
    findings: ["witness_full"],
    advice: "start_node",
    cause: (world) => loseSecondServer(world, 2),
    follow: (world) => world.up(2),
  },
  "the witness is full, and writes cannot wait for the server": {
    findings: ["witness_full"],
    advice: "demote_member",
    cause: (world) => loseSecondServer(world, 2),
    async follow(world, command) {
      await world.exec(command);
      await world.exec("put a 1");
      world.up(2);
      await world.pass(5_000);
      await world.exec("member promote 2");
    },
  },
  "a server beside a witness is demoted": {
    findings: ["one_copy"],
    advice: "save_backup",
    async cause(world) {
      await loseSecondServer(world, 1);
      await world.exec("member demote 2");
    },
    async follow(world, command) {
      await world.exec(command.replace("FILE", "saved"));
      world.up(2);
      await world.pass(5_000);
      await world.exec("member promote 2");
    },
  },
  "the witness leads until a slow server has caught up": {
    findings: ["witness_leading"],
    advice: "wait",
    async cause(world) {
      await loseSecondServer(world, 1);
      world.kill(1);
      const { faults } = world.host(2).disk;
      faults.syncLatency = { minMs: 300, typicalMs: 300, tailChance: 0, tailMs: 0 };
      world.up(2);
    },
    async follow(world) {
      await world.exec("put a 1 -t 20s");
      world.up(1);
    },
  },
  "the witness is stopped": {
    findings: ["witness_unreachable"],
    advice: "start_node",
    cause: (world) => world.formWithWitness().then(() => world.kill(3)),
    follow: startNode(3),
  },
  "the witness is lost": {
    findings: ["witness_unreachable"],
    advice: "replace_member",
    cause: (world) => world.formWithWitness().then(() => world.kill(3)),
    async follow(world, command) {
      await removeNode(world, command);
      world.up(4, `--id 4 --witness ${JOIN}`);
    },
  },
  "the disk of the witness is read-only": {
    findings: ["witness_disk"],
    advice: "check_disk",
    cause: breakWitnessDisk,
    follow: (world) => world.breakWrites(3, null),
  },
  "the disk of the witness is broken": {
    findings: ["witness_disk"],
    advice: "replace_member",
    cause: breakWitnessDisk,
    follow: replaceWithNode4,
  },
  "the backup destination rejects writes": {
    findings: ["backup_late"],
    advice: "check_backups",
    async cause(world) {
      await world.makeDirectory(1, "backups");
      await world.form(1, BACKUP);
      world.breakWrites(1, "backups/");
    },
    async follow(world, command) {
      assert.match(await world.exec(command), /Read-only file system/);
      world.breakWrites(1, null);
    },
  },
  "the archive of SQL changes rejects writes": {
    findings: ["archive_behind"],
    advice: "check_backups",
    async cause(world) {
      await world.makeDirectory(1, "backups");
      world.breakWrites(1, "backups/archive.");
      await world.form(1, `${BACKUP} --state-machine sql.ts`);
    },
    async follow(world, command) {
      assert.match(await world.exec(command), /Read-only file system/);
      world.breakWrites(1, null);
    },
  },
  "only a follower has --archive-keys": {
    findings: ["leader_not_archiving"],
    advice: "check_node",
    async cause(world) {
      await world.form(3, "--cluster prod");
      await world.makeDirectory(2, "backups");
      world.up(2, "--id 2 --cluster prod --backup backups --archive-keys");
      await world.pass(3_000);
      await world.exec("wait healthy");
    },
    follow: (world) => world.up(2, "--id 2 --cluster prod"),
  },
  "the encryption marker exists, and the server has no key": {
    findings: ["backup_key"],
    advice: /delete (\S+\.encrypted)/,
    async cause(world) {
      await world.makeDirectory(1, "backups");
      await world.form(1, "--cluster prod --backup backups");
      await world.pass(3_000);
      const { files } = world.host(1).runtime!;
      await world.settle(files.open("backups/prod.encrypted", "create").then((one) => one.close()));
      await world.pass(11_000);
    },
    follow: (world, marker) =>
      world.settle(world.host(1).runtime!.files.remove(`backups/${marker}`)),
  },
  "a restore stopped before a damaged chunk": {
    findings: ["restore_incomplete"],
    advice: /raft (backup clear-alarm \S+ \w+)/,
    async cause(world) {
      const flags = "--cluster prod --backup backups --state-machine sql.ts";
      await world.makeDirectory(1, "backups");
      await world.form(1, flags);
      await world.pass(6_000);
      await world.sql("INSERT 1");
      await world.pass(6_000);
      const { disk } = world.host(1);
      const folder = `backups/${disk.list("backups").find((name) => name.endsWith(".changes"))}`;
      disk.corrupt({ path: `${folder}/${disk.list(folder).at(-1)}`, offset: 100, mask: 1 });
      world.up(1, `--id 1 --bootstrap --data new --restore latest ${flags}`);
    },
    follow: (world, command) => world.execOn(1, command),
  },
  "a new cluster uses the backup destination of an earlier one": {
    findings: ["backup_conflict"],
    advice: /raft (backup retire \S+ \w+)/,
    async cause(world) {
      await world.makeDirectory(1, "backups");
      await world.form(1, "--cluster prod");
      await world.exec("put a 1");
      await world.execOn(1, "backup run backups");
      world.up(1, "--id 1 --bootstrap --cluster prod --data new");
      await world.exec("put a 2 -t 20s");
      world.up(1, `--id 1 --data new ${BACKUP}`);
    },
    follow: (world, command) => world.execOn(1, command),
  },
  "a drill wrote a backup that would block the automatic restore": {
    findings: ["backup_conflict"],
    advice: /raft (backup retire \S+ \w+)/,
    async cause(world) {
      await world.makeDirectory(1, "backups");
      await world.form(1, BACKUP);
      await world.exec("put a 1");
      await world.pass(15_000);
      world.up(2, "--id 2 --bootstrap --cluster prod");
      await world.exec(`put a 2 -t 20s -e ${nodeAddress(2)}`);
      await world.execOn(1, `backup run backups -e ${nodeAddress(2)}`);
      world.kill(2);
    },
    follow: (world, command) => world.execOn(1, command),
  },
  "the destination of an automatic restore is not mounted": {
    findings: ["backup_late"],
    advice: /raft (backup run \S+)/,
    async cause(world) {
      await world.makeDirectory(1, "backups");
      await world.form(1, BACKUP);
      world.up(1, "--id 1 --bootstrap --cluster prod --backup backups --restore latest");
      await world.pass(15_000);
      await world.rename(1, "backups", "unmounted");
    },
    async follow(world, command) {
      await world.rename(1, "unmounted", "backups");
      await world.execOn(1, command);
    },
  },
  "a disk is copied to a second machine": {
    findings: ["cloned_node"],
    advice: /empty its data directory so that it joins as a new node/,
    async cause(world) {
      await world.form();
      world.host(4).disk.copyFrom(world.host(3).disk);
      world.up(4, "--id 3");
    },
    follow: (world) => world.up(4, `--id 4 --data empty ${JOIN}`),
  },
  "two clusters have the same name": {
    findings: ["forked_cluster"],
    advice: /The other side.*\n +raft (recover retire .*)/,
    async cause(world) {
      for (const id of [1, 2]) {
        world.up(id, `--id ${id} --bootstrap --cluster prod`);
        await world.exec(`put a ${id} -t 20s -e ${nodeAddress(id)}`);
      }
      world.up(1, `${FIND} --expect 1 --cluster prod`);
    },
    follow: run,
  },
  "--join points to another cluster": {
    findings: ["other_cluster"],
    advice: /start it without --join and --peers/,
    async cause(world) {
      await world.form(1);
      await world.exec("put a 1");
      world.up(2, "--id 2 --bootstrap --cluster other");
      world.up(1, `--id 1 --join ${nodeAddress(2)}`);
    },
    follow: (world) => world.up(1, "--id 1"),
  },
  "a migration throws": {
    findings: ["migration_failed"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, TYPED);
      const broken = typedMachine().version(2, ({ values }) => void (values[0] as string).trim());
      world.definitions.set(1, broken as never);
      world.up(1, `--id 1 ${TYPED}`);
    },
    follow(world) {
      world.definitions.clear();
      world.up(1, `--id 1 ${TYPED}`);
    },
  },
  "a command exceeds the time limit on one node": {
    findings: ["stuck"],
    advice: /"count" exceeded the time limit of 2 s.*--handler-timeout/,
    async cause(world) {
      await world.form(3, `${TYPED} --handler-timeout 2s`);
      await world.pass(1_000);
      world.host(3).clock.interruptionCpuMs = 2_000;
      await world.run(["propose", '{"count":null}']);
    },
    follow: (world) => world.up(3, `--id 3 ${TYPED} --handler-timeout 1m`),
  },
  "a handler is not deterministic": {
    findings: ["majority_stuck", "stuck"],
    advice: /raft (recover rejoin --force --keep-nothing --data DIR)/,
    async cause(world) {
      for (const id of [1, 2, 3]) world.definitions.set(id, typedMachine(() => id));
      await world.form(3, TYPED);
      await world.run(["propose", '{"store":null}']);
    },
    async follow(world, command) {
      world.definitions.clear();
      for (const id of [2, 3]) {
        world.kill(id);
        await world.execOn(id, `${command.replace("DIR", "data")} --yes`);
        world.up(id);
        await world.pass(8_000);
      }
    },
  },
  "a release has added a field without a migration": {
    findings: ["field_missing", "migration_failed"],
    advice: /"added".+\.version\(/,
    async cause(world) {
      await world.form(1, TYPED);
      await world.exec("snapshot trigger");
      // The node would refuse this field if its migration were not pending.
      const pending = typedMachine(undefined, { added: 0 }).version(2, (state) => state);
      world.definitions.set(1, pending as never);
      world.up(1);
    },
    follow(world) {
      const next = typedMachine().version(2, (state) => ({ ...state, added: 0 }));
      world.definitions.set(1, next as never);
      world.up(1);
    },
  },
  "a release has deleted the command of a pending timer": {
    findings: ["timer_blocked"],
    advice: "check_node",
    async cause(world) {
      const first = typedMachine().command(
        "ring",
        (_, { schedule }) => schedule.ring({ afterMs: 3e6 }),
      );
      world.definitions.set(1, first as never);
      await world.form(1, TYPED);
      await world.run(["propose", '{"ring":null}']);
      await world.exec("snapshot trigger");
      world.definitions.clear();
      world.host(1).clock.stepWall(3e6);
      world.up(1, `--id 1 ${TYPED}`);
    },
    follow(world) {
      world.definitions.set(1, typedMachine().version(2).command("ring", () => {}) as never);
      world.up(1, `--id 1 ${TYPED}`);
    },
  },
  "the leader cannot start SQLite": {
    findings: ["sql_unavailable"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, "--state-machine sql.ts");
      world.canStartProcesses = false;
      world.up(1, "--id 1 --state-machine sql.ts");
    },
    follow: (world) => void (world.canStartProcesses = true),
  },
  "the leader cannot start a reading process": {
    findings: ["sql_readers_failing"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, "--state-machine sql.ts");
      await world.settle(world.call(pipelineOf(["INSERT 1", "close"])));
      world.killsNewProcesses = true;
      await world.settle(world.call(pipelineOf(["SELECT", "close"])));
    },
    follow: (world) => void (world.killsNewProcesses = false),
  },
  "one server lacks a SQLite extension": {
    findings: ["sql_extensions_differ"],
    advice: "check_node",
    async cause(world) {
      for (const id of [1, 2]) world.sqlExtensions.set(id, ["vec0.so"]);
      await world.form(3, "--state-machine sql.ts");
      await world.exec("wait healthy");
    },
    follow(world) {
      world.sqlExtensions.set(3, ["vec0.so"]);
      world.up(3);
    },
  },
  "a transaction keeps the write lock": {
    findings: ["sql_waiting"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, "--state-machine sql.ts");
      await world.settle(world.call(pipelineOf(["BEGIN", "INSERT 1"])));
      void world.call(pipelineOf(["INSERT 2", "close"]));
    },
    follow: killBlockers,
  },
  "a write waits for a migration": {
    findings: ["sql_migrating"],
    advice: "wait",
    async cause(world) {
      await world.form(1, "--state-machine sql.ts");
      void world.call(pipelineOf(["CREATE INDEX", "SELECT slow 25000", "close"]));
      await world.pass(500);
      void world.call(pipelineOf(["INSERT 2", "close"]));
    },
    follow: (world) => world.pass(25_000),
  },
  "slow queries occupy all reading processes": {
    findings: ["sql_waiting"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, "--state-machine sql.ts");
      for (let count = 0; count < DEFAULT_SQL_LIMITS.readers; count += 1) {
        void world.call(pipelineOf(["SELECT forever", "close"]));
        await world.pass(500);
      }
      void world.call(pipelineOf(["SELECT", "close"]));
    },
    follow: killBlockers,
  },
  "a bit flips in the leader's SQL database": {
    findings: ["sql_damaged"],
    advice: "clear_alarm",
    async cause(world) {
      await world.form(3, "--state-machine sql.ts");
      await world.sql("INSERT 1");
      world.host(1).disk.corrupt({ path: "data/machine_state/files/database", offset: 9, mask: 1 });
      await world.run("snapshot trigger 1");
    },
    follow: (world, command) => world.exec(`${command} -t 20s`),
  },
  "the SQL database outgrows the disk of one follower": {
    findings: ["disk_low"],
    advice: "check_disk",
    async cause(world) {
      await formWithSmallDisks(world, [3]);
      // The other two disks form a quorum, so the database may exceed the capacity of node 3.
      assert.equal(await world.resizeDatabase(7 * MIB), "ok");
    },
    follow: (world) => void (world.host(3).disk.faults.capacityBytes = Infinity),
  },
  "the SQL database has filled the disks of both followers": {
    findings: ["disk_low"],
    advice: /delete data/,
    async cause(world) {
      await formWithSmallDisks(world, [2, 3]);
      assert.equal(await world.resizeDatabase(7 * MIB), "SQLITE_FULL");
      assert.equal(await world.resizeDatabase(5 * MIB), "ok");
    },
    async follow(world) {
      assert.equal(await world.resizeDatabase(MIB), "ok");
      await world.pass(5_000);
      for (const id of [1, 2, 3]) {
        const file = world.host(id).disk.content("data/machine_state/files/database");
        assert.ok(file!.length <= MIB, `the file of node ${id} has ${file!.length} bytes`);
      }
    },
  },
  "the SQL database outgrows one of the two servers beside a witness": {
    findings: ["disk_low"],
    advice: "check_disk",
    async cause(world) {
      world.host(2).disk.faults.capacityBytes = SMALL_DISK_BYTES;
      await world.formWithWitness(SQL);
      assert.equal(await world.resizeDatabase(7 * MIB), "SQLITE_FULL");
      assert.equal(await world.resizeDatabase(5 * MIB), "ok");
    },
    async follow(world) {
      world.host(2).disk.faults.capacityBytes = Infinity;
      await world.pass(8_000);
      assert.equal(await world.resizeDatabase(7 * MIB), "ok");
    },
  },
  "the SQL database is close to its size limit": {
    findings: ["store_nearly_full"],
    advice: /raise the limit/,
    cause: (world) => fillDatabase(world, 1.125 * MIB),
    follow(world) {
      world.sqlMaxBytes = 2 * MIB;
      world.up(1, `--id 1 ${SQL}`);
    },
  },
  "the keys of a SQL cluster are full": {
    findings: ["keys_full"],
    advice: /raft (quota set SIZE)/,
    async cause(world) {
      await world.form(1, SQL);
      await world.exec("quota set 64KiB");
      await world.fill(2);
    },
    follow: (world, command) => world.exec(command.replace("SIZE", "1MiB")),
  },
  "the SQL database has reached its size limit": {
    findings: ["store_full"],
    advice: /delete data/,
    cause: (world) => fillDatabase(world, MIB),
    follow: async (world) => assert.equal(await world.resizeDatabase(MIB / 2), "ok"),
  },
  "an effect keeps failing": {
    findings: ["effect_failing"],
    advice: "check_node",
    async cause(world) {
      world.definitions.set(1, typedMachine(() => Promise.reject(new Error("Refused"))));
      await world.form(1, TYPED);
      await world.settle(world.typedClient().request());
    },
    follow(world) {
      world.definitions.clear();
      world.up(1, `--id 1 ${TYPED}`);
    },
  },
  "an operator has moved leadership from the preferred server": {
    findings: ["leader_preferred"],
    advice: /to move it back: raft (transfer 1)/,
    async cause(world) {
      await world.form();
      world.up(1, `--id 1 --leader-priority high`);
      await world.ready(3);
      await world.exec("transfer 1");
      await world.exec("transfer 2");
    },
    follow: run,
  },
  "a node has its effects paused": {
    findings: ["effects_paused"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, TYPED);
      world.up(1, `--id 1 ${TYPED} --pause-effects`);
    },
    follow: (world) => world.up(1, `--id 1 ${TYPED}`),
  },
  "the handler of a timer throws": {
    findings: ["work_failed"],
    advice: "check_node",
    async cause(world) {
      world.definitions.set(1, withTimer(() => assert.fail("A bug in the handler")));
      await world.form(1, TYPED);
      await world.run(["propose", '{"plan":null}']);
    },
    async follow(world) {
      await world.settle(world.operate({ action: "cancel_work", name: "ring" }));
    },
  },
  "a failed timer was neither retried nor cancelled": {
    findings: ["work_unresolved"],
    advice: /raft (work ls --state failed)/,
    async cause(world) {
      await scenarios["the handler of a timer throws"]!.cause(world);
      await world.pass(300_000);
    },
    async follow(world, command) {
      await world.exec(`work cancel ${(await world.document(command)).items[0].id}`);
    },
  },
  "an operator has paused the effects": {
    findings: ["work_paused"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, TYPED);
      await world.exec("work pause");
    },
    follow: async (world, command) => void await world.exec(command),
  },
  "a timer works through a long backlog": {
    findings: ["timer_overdue"],
    advice: "check_node",
    async cause(world) {
      world.definitions.set(1, withTimer((count) => count));
      await world.form(1, TYPED);
      world.host(1).disk.faults.syncLatency = {
        minMs: 100,
        typicalMs: 100,
        tailChance: 0,
        tailMs: 0,
      };
      await world.run(["propose", '{"plan":null}']);
    },
    async follow(world) {
      await world.settle(world.operate({ action: "cancel_work", name: "ring" }));
    },
  },
  "an effect crashes every leader": {
    findings: ["effect_set_aside"],
    advice: "check_node",
    async cause(world) {
      world.definitions.set(1, typedMachine(() => new Promise(() => {})));
      await world.form(1, TYPED);
      await world.settle(world.typedClient().request());
      for (let crashes = 0; crashes <= EFFECT_MARKS_MAX; crashes += 1) {
        await world.pass(3_000);
        world.up(1, `--id 1 ${TYPED}`);
      }
    },
    async follow(world) {
      await world.settle(world.operate({ action: "retry_work", name: "produce" }));
    },
  },
  "the clock of a node is wrong": {
    findings: ["clock_skew"],
    advice: "check_node",
    cause: (world) => world.form(3, TYPED).then(() => world.host(2).clock.stepWall(3_600_000)),
    follow: (world) => world.host(2).clock.stepWall(-3_600_000),
  },
  "the clock of the only voter is set back": {
    findings: ["date_ahead"],
    advice: "check_node",
    async cause(world) {
      await world.form(1, TYPED);
      await world.settle(world.typedClient().now());
      world.host(1).clock.stepWall(-3_600_000);
    },
    follow: run,
  },
  "--join points to a node with an untrusted certificate": {
    findings: ["other_cluster_suspected"],
    advice: /start it without --join and --peers/,
    async cause(world) {
      await world.form(1);
      world.untrusted.add("node-2");
      world.up(1, `--id 1 --join ${nodeAddress(2)}`);
    },
    follow: (world) => world.up(1, "--id 1"),
  },
  "a member has an untrusted certificate": {
    findings: ["peer_refused"],
    advice: "check_node",
    async cause(world) {
      await world.form();
      world.untrusted.add("node-3");
      world.up(3);
    },
    follow: (world) => world.untrusted.clear(),
  },
  "a certificate expires soon": {
    findings: ["certificate"],
    advice: /"raft (tls issue 1 --renew)"/,
    async cause(world) {
      await world.issue("tls ca", "tls issue 1 --san node-1 --valid 10d");
      await world.form(1, `${TLS_FILES} --tls-optional`);
      world.host(1).clock.stepWall(9 * 24 * 3_600_000);
    },
    follow: (world, command) => world.issue(command),
  },
  "the certificate of a client expires soon": {
    findings: ["client_expiring"],
    advice: /give\s+that\s+client\s+a\s+new\s+certificate/,
    async cause(world) {
      await world.issue("tls ca", "tls issue 1 --san node-1");
      world.certifyClients({
        startsAtMs: 0,
        expiresAtMs: world.host(1).clock.wallMs + 3_600_000,
      });
      await world.form(1, TLS_FILES);
      await world.exec("put a 1");
    },
    async follow(world) {
      world.certifyClients({ startsAtMs: 0, expiresAtMs: Infinity });
      await world.exec("put a 2");
    },
  },
  "a migration to TLS has stopped halfway": {
    findings: ["tls_optional"],
    advice: /restart it without --tls-optional/,
    async cause(world) {
      await world.issue("tls ca", "tls issue 1 --san node-1");
      world.certifyClients();
      await world.form(1, `${TLS_FILES} --tls-optional --insecure`);
      assert.match(await world.exec("doctor"), /warning +access +node 1: .*plaintext/);
    },
    follow: (world) => world.up(1, `--id 1 ${TLS_FILES}`),
  },
  "only one node has the revocation file while the format is held": {
    findings: ["revocations_differ"],
    advice: "check_node",
    async cause(world) {
      await world.issue("tls ca", "tls issue 1 --san node-1", "tls issue 2 --san node-2");
      await world.installCertificate(2);
      world.certifyClients();
      const peers = `--peers 1=${nodeAddress(1)},2=${nodeAddress(2)}`;
      world.formatFloor = 13;
      for (const id of [1, 2]) world.up(id, `--id ${id} ${peers} ${TLS_FILES} --hold-format`);
      await world.ready(2);
      await world.writeFile(1, "revoked.txt", REVOCATION_LIST);
    },
    follow: (world) => world.writeFile(2, "revoked.txt", REVOCATION_LIST),
  },
  "a node with a certificate still has --insecure": {
    findings: ["insecure_left_over"],
    advice: /--insecure .* is left over/,
    async cause(world) {
      await world.issue("tls ca", "tls issue 1 --san node-1");
      world.certifyClients();
      await world.form(1, `${TLS_FILES} --insecure`);
      assert.match(await world.exec("doctor"), /warning +access +node 1: .*left over/);
    },
    follow: (world) => world.up(1, `--id 1 ${TLS_FILES}`),
  },
  "a node runs without the permission for FFI": {
    findings: ["check_missing"],
    advice: /--allow-ffi/,
    async cause(world) {
      world.host(1).sandbox = { forbidsFfi: () => true, disguisesUsers: () => false };
      await world.form(1);
      assert.match(await world.exec("doctor"), /warning +safety checks +node 1: .*user/);
    },
    follow(world) {
      world.host(1).sandbox = undefined;
      world.up(1);
    },
  },
  "an initial member has not started": {
    findings: ["not_formed"],
    advice: /waiting for node 3/,
    async cause(world) {
      for (const id of [1, 2]) world.up(id, `--id ${id} ${PEERS}`);
      await world.pass(3_000);
    },
    follow: (world) => world.up(3, `--id 3 ${PEERS}`),
  },
};
