/**
 * Injects background faults into a fleet of simulated hosts, and restarts crashed processes as a
 * service manager would.
 *
 * Every fault either ends by itself or can be repaired by the nodes. No more disks are corrupted or
 * destroyed at the same time than the quorum can tolerate.
 *
 * @module
 */
import { PropertyViolation } from "../checkers/raft_properties.ts";
import type { Prng } from "../prng.ts";
import type { CrashKind } from "../world/simulated_process.ts";
import type { AutopilotCrashStep, FleetMachine } from "./fleet_machine.ts";
import type { SimulatedFleet } from "./simulated_fleet.ts";

export interface FleetFaultPlan {
  readonly voters: number;
  readonly gapMsMax: number;
  readonly lastsMsMax: number;
  /**
   * Called when a process exits by itself. Without this callback, every such exit is a violation.
   */
  readonly onExit?: (machine: FleetMachine) => void;
}

/**
 * Probability of a power loss within the first `STEP_CALLS_MAX` disk calls of an autopilot step.
 */
const STEP_CRASH_CHANCE = 0.35;
const STEP_CALLS_MAX: Readonly<Record<AutopilotCrashStep | "start", number>> = {
  start: 40,
  given: 50,
  aside: 90,
};

/**
 * Probability that a new node also loses its disk if it crashes after it was assigned an id but
 * before it stored the id.
 */
const WIPE_CHANCE = 0.4;

export class FleetFaults {
  readonly counts: Record<string, number> = {};
  /** While this is true, no new random faults start. */
  isCalm = false;
  mayCorrupt = false;
  readonly #fleet: SimulatedFleet;
  readonly #plan: FleetFaultPlan;
  readonly #prng: Prng;
  /** No host is corrupted twice, because a node repairs itself at most once a day. */
  readonly #corruptedHosts = new Set<FleetMachine>();
  #activeFaultCount = 0;

  constructor(fleet: SimulatedFleet, plan: FleetFaultPlan) {
    this.#fleet = fleet;
    this.#plan = plan;
    this.#prng = fleet.world.prng.fork("faults");
    this.#scheduleNextFault();
  }

  get areOver(): boolean {
    return this.#activeFaultCount === 0;
  }

  /** Starts the node on a host, and restarts it after every crash. */
  supervise(machine: FleetMachine): FleetMachine {
    let last: AutopilotCrashStep | "start" | null = null;
    const arm = (step: AutopilotCrashStep | "start"): void => {
      const { callCount } = machine.machine.disk;
      if (this.isCalm || machine.crashAtDiskCall > callCount) return;
      if (!this.#prng.chance(STEP_CRASH_CHANCE)) return;
      machine.crashAtDiskCall = callCount + this.#prng.range(1, STEP_CALLS_MAX[step]);
      last = step;
    };
    machine.onStep = arm;
    machine.onProcessEnd = () => {
      if (machine.exitReason !== null) {
        if (this.#plan.onExit !== undefined) return this.#plan.onExit(machine);
        const why = machine.exitReason === "stopped"
          ? "it has stopped"
          : machine.exitReason.message;
        const message = `${machine.name} needs an operator: ${why}`;
        return this.#fleet.onError(new PropertyViolation("Autopilot", message));
      }
      const step = machine.crashAtDiskCall <= machine.machine.disk.callCount ? last : null;
      if (step !== null) {
        this.countFault(step === "aside" ? "crash_putting_aside" : "crash_arriving");
      }
      [last, machine.crashAtDiskCall] = [null, 0];
      const isWiped = step === "given" && machine.identity === null &&
        this.#prng.chance(WIPE_CHANCE);
      this.#scheduleFaultEnd(() =>
        isWiped ? this.#replaceWithEmptyHost(machine) : this.#restart(machine)
      );
    };
    arm("start");
    machine.start();
    return machine;
  }

  countFault(kind: string): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
  }

  /** `supervise` restarts the process after a delay. */
  crash(machine: FleetMachine, kind: CrashKind): void {
    if (!machine.isUp) return;
    this.#recordFaultStart(kind, `${machine.name} crashes: ${kind}`);
    machine.crash(kind);
  }

  pause({ name, machine: { runtime } }: FleetMachine, durationMs?: number): void {
    if (runtime === null || runtime.process.paused) return;
    this.#recordFaultStart("pause", `${name} is paused`);
    runtime.process.pause();
    this.#scheduleFaultEnd(() => {
      this.#fleet.timeline.add(`${name} resumes`);
      runtime.process.resume();
    }, durationMs);
  }

  partition(some: readonly FleetMachine[], durationMs?: number): void {
    const { machines, world: { network }, timeline } = this.#fleet;
    const from = some.map(({ host }) => host);
    const to = machines.map(({ host }) => host).filter((host) => !from.includes(host));
    this.#recordFaultStart("partition", `${from.join(", ")} cut off`);
    network.cut({ from, to });
    this.#scheduleFaultEnd(() => {
      timeline.add(`${from.join(", ")} connected again`);
      network.mend({ from, to });
    }, durationMs);
  }

  /**
   * Corrupts a host's log or identity file. Does nothing unless all voters have intact disks,
   * because a second loss could need an operator.
   */
  corrupt(victim: FleetMachine): void {
    const fleet = this.#fleet;
    const { watch } = victim;
    if (
      !this.mayCorrupt || this.#corruptedHosts.has(victim) || !fleet.hasVoters(this.#plan.voters)
    ) {
      return;
    }
    if (!victim.hasLeader || !fleet.isMember(victim) || watch!.lastApplied < 10) return;
    if (fleet.machines.some(({ corruptedFile }) => corruptedFile !== null)) return;
    const what = this.#prng.chance(0.75) ? "log" : "identity";
    this.countFault(`rotten_${what}`);
    this.#corruptedHosts.add(victim);
    victim.crash("kill");
    fleet.corruptFile(victim, what);
  }

  #scheduleNextFault(): void {
    this.#fleet.world.scheduler.schedule(() => {
      const up = this.#prng.shuffle(this.#fleet.machines.filter(({ isUp }) => isUp));
      if (!this.isCalm && up.length > 0) this.#injectRandomFault(up);
      this.#scheduleNextFault();
    }, this.#prng.range(1, this.#plan.gapMsMax));
  }

  #injectRandomFault(up: readonly FleetMachine[]): void {
    const victim = up[0]!;
    const kind = this.#prng.pick(
      ["kill", "power_loss", "pause", "partition", "name_fails", "rot"] as const,
    );
    if (kind === "pause") this.pause(victim);
    else if (kind === "partition") this.partition(up.slice(0, this.#prng.range(1, 2)));
    else if (kind === "rot") this.corrupt(victim);
    else if (kind === "name_fails") {
      this.#recordFaultStart(kind, `${victim.name} cannot resolve the name`);
      victim.resolver.isFailing = true;
      this.#scheduleFaultEnd(() => victim.resolver.isFailing = false);
    } else this.crash(victim, kind);
  }

  #restart(machine: FleetMachine): void {
    if (!machine.isUp && this.#fleet.machines.includes(machine)) machine.start();
  }

  /**
   * Replaces the host with an empty one at the same address, while the old id is still a member.
   */
  #replaceWithEmptyHost(machine: FleetMachine): void {
    const fleet = this.#fleet;
    if (machine.isUp || !fleet.machines.includes(machine)) return;
    if (this.isCalm) return machine.start();
    this.countFault("newcomer_wiped");
    this.supervise(fleet.wipe(machine));
  }

  #recordFaultStart(kind: string, text: string): void {
    this.countFault(kind);
    this.#fleet.timeline.add(text);
  }

  /**
   * Schedules the end of a fault. Most random durations are short, but some exceed the time after
   * which the leader replaces an unreachable voter.
   */
  #scheduleFaultEnd(undo: () => void, durationMs?: number): void {
    const { lastsMsMax } = this.#plan;
    this.#activeFaultCount += 1;
    this.#fleet.world.scheduler.schedule(() => {
      this.#activeFaultCount -= 1;
      undo();
    }, durationMs ?? this.#prng.range(1, this.#prng.chance(0.6) ? lastsMsMax >> 3 : lastsMsMax));
  }
}
