/**
 * The situations in which the health simulation computes the verdict, such as an election or a
 * membership change. Most last only milliseconds, so random sampling would miss them. If an active
 * fault prevents a situation, the wait for it times out.
 */
import type { MemberAction } from "../../../base/types.ts";
import { isExpected } from "../expected_error.ts";
import type { FleetMachine } from "../fleet/fleet_machine.ts";
import type { HealthPlan } from "./health_plan.ts";
import type { HealthScene } from "./health_scene.ts";
import { slowDown } from "./lasting_faults.ts";

const WAIT_MS_MAX = 12_000;

export interface Moment {
  readonly name: string;
  readonly fits: (plan: HealthPlan) => boolean;
  /** Triggers the situation and waits for it. Called only if a server is running. */
  readonly reach: (scene: HealthScene) => Promise<unknown>;
}

function isJoint({ watch }: FleetMachine): boolean {
  return (watch?.configuration?.votersOld.length ?? 0) > 0;
}

/**
 * Runs until a node has appended the joint configuration or, in half of the cases, the final one.
 */
async function reachChange(scene: HealthScene): Promise<void> {
  const { fleet, prng } = scene;
  if (!await scene.waitFor(() => fleet.machines.some(isJoint), WAIT_MS_MAX)) return;
  const leader = fleet.machines.find(isJoint)!;
  if (prng.chance(0.5)) await scene.waitFor(() => !isJoint(leader), WAIT_MS_MAX);
}

/** A slow disk prolongs both phases of a membership change. */
function maybeSlowDown(scene: HealthScene): void {
  if (scene.prng.chance(0.6)) slowDown(scene, scene.prng.pick(scene.servers));
}

async function change(
  scene: HealthScene,
  { action, target }: { readonly action: MemberAction; readonly target: FleetMachine },
): Promise<void> {
  maybeSlowDown(scene);
  scene.note(`the operator requests: ${action} ${target.name}`);
  const changes = [{ action, id: target.identity!.nodeId, address: "", instanceId: "" }];
  scene.leader?.node?.changeMembership({ changes, force: false }).catch((error) => {
    if (!isExpected(error)) scene.fleet.found(error);
  });
  await reachChange(scene);
}

async function restart(scene: HealthScene, machine: FleetMachine): Promise<void> {
  scene.crash(machine, "kill");
  await scene.pass(scene.prng.pick([1, 500, 4_000]));
  machine.start();
  await scene.waitFor(() => machine.node !== null, WAIT_MS_MAX);
}

function reachElection(scene: HealthScene, former: FleetMachine | undefined): Promise<boolean> {
  const isElected = (): boolean =>
    scene.fleet.machines.some((one) => one !== former && one.node?.isLeader === true);
  return scene.waitFor(isElected, WAIT_MS_MAX);
}

export const moments: readonly Moment[] = [
  { name: "steady", fits: () => true, reach: (scene) => scene.pass(scene.prng.range(0, 2_000)) },
  {
    name: "restart",
    fits: () => true,
    reach: (scene) => restart(scene, scene.prng.pick(scene.voters)),
  },
  {
    name: "election",
    fits: () => true,
    async reach(scene) {
      const { leader, prng } = scene;
      if (prng.chance(0.5)) await restart(scene, leader ?? prng.pick(scene.servers));
      else leader?.node?.transferLeadership().catch(() => {});
      await reachElection(scene, leader);
    },
  },
  {
    name: "join",
    fits: ({ kind, voters }) => kind !== "autopilot" && voters < 5,
    reach(scene) {
      maybeSlowDown(scene);
      scene.add("server");
      return reachChange(scene);
    },
  },
  {
    name: "promotion",
    fits: ({ roles }) => roles.includes("learner"),
    reach: (scene) => change(scene, { action: "promote", target: scene.fleet.machines.at(-1)! }),
  },
  {
    name: "removal",
    fits: ({ kind, voters }) => kind !== "autopilot" && voters > 2,
    reach(scene) {
      const action = scene.prng.pick(["remove", "demote"] as const);
      return change(scene, { action, target: scene.prng.pick(scene.servers) });
    },
  },
  {
    name: "replacement",
    fits: ({ kind }) => kind === "autopilot",
    reach(scene) {
      const { plan, prng } = scene;
      maybeSlowDown(scene);
      scene.crash(prng.pick(scene.servers), "kill");
      if (plan.roles.length === plan.voters) scene.add("server");
      return reachChange(scene);
    },
  },
  {
    name: "witness_activation",
    fits: ({ kind }) => kind === "witness",
    async reach(scene) {
      scene.crash(scene.prng.pick(scene.servers), "kill");
      await scene.pass(scene.prng.range(0, 5_000));
    },
  },
  {
    name: "witness_rest",
    fits: ({ kind }) => kind === "witness",
    async reach(scene) {
      const server = scene.prng.pick(scene.servers);
      maybeSlowDown(scene);
      scene.crash(server, "kill");
      await scene.commitsWrite();
      server.start();
      await scene.waitFor(() => server.isLed, WAIT_MS_MAX);
    },
  },
];
