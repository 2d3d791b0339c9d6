/**
 * The faults of a fleet besides its deployment, and the service manager that starts again what
 * has crashed. Each passes, or is mended by the nodes: no more disks are damaged or destroyed
 * at a time than a quorum can spare.
 *
 * @module
 */
import { PropertyViolation } from "../checkers/raft_properties.ts";
import type { Prng } from "../prng.ts";
import type { CrashKind } from "../world/simulated_process.ts";
import type { FleetMachine, Step } from "./fleet_machine.ts";
import type { SimulatedFleet } from "./simulated_fleet.ts";

/** How the faults of a run go. */
export interface FleetFaultPlan {
  readonly voters: number;
  /** The longest time between two faults, in milliseconds. */
  readonly gapMsMax: number;
  /** The longest that one lasts, in milliseconds. */
  readonly lastsMsMax: number;
  /** Called when a process exits by itself. Every exit is a violation unless this is given. */
  readonly onExit?: (machine: FleetMachine) => void;
}

/** How likely the power fails within a step of the autopilot, and within how many calls. */
const STEP_CRASH_CHANCE = 0.35;
const STEP_CALLS_MAX: Readonly<Record<Step | "start", number>> = {
  start: 40,
  given: 50,
  aside: 90,
};

/** How likely a newcomer that crashes with an id that it has not stored loses its disk. */
const WIPE_CHANCE = 0.4;

export class FleetFaults {
  /** How often each kind has happened. */
  readonly counts: Record<string, number> = {};
  /** No fault begins while this is set. */
  isCalm = false;
  /** Whether bytes may rot. */
  mayRot = false;
  readonly #fleet: SimulatedFleet;
  readonly #plan: FleetFaultPlan;
  readonly #prng: Prng;
  /** A node repairs itself once a day. */
  readonly #rotten = new Set<FleetMachine>();
  /** How many faults have not passed. */
  #openCount = 0;

  /** Faults happen from now on. */
  constructor(fleet: SimulatedFleet, plan: FleetFaultPlan) {
    this.#fleet = fleet;
    this.#plan = plan;
    this.#prng = fleet.world.prng.fork("faults");
    this.#next();
  }

  /** Whether all have passed. */
  get areOver(): boolean {
    return this.#openCount === 0;
  }

  /** Starts a machine, and again whenever it has crashed. */
  supervise(machine: FleetMachine): FleetMachine {
    let last: Step | "start" | null = null;
    const arm = (step: Step | "start"): void => {
      const { callCount } = machine.machine.disk;
      if (this.isCalm || machine.crashAtCall > callCount) return;
      if (!this.#prng.chance(STEP_CRASH_CHANCE)) return;
      machine.crashAtCall = callCount + this.#prng.range(1, STEP_CALLS_MAX[step]);
      last = step;
    };
    machine.onStep = arm;
    machine.onEnd = () => {
      if (machine.outcome !== null) {
        if (this.#plan.onExit !== undefined) return this.#plan.onExit(machine);
        const why = machine.outcome === "stopped" ? "it has stopped" : machine.outcome.message;
        const message = `${machine.name} needs an operator: ${why}`;
        return this.#fleet.found(new PropertyViolation("Autopilot", message));
      }
      const step = machine.crashAtCall <= machine.machine.disk.callCount ? last : null;
      if (step !== null) this.count(step === "aside" ? "crash_putting_aside" : "crash_arriving");
      [last, machine.crashAtCall] = [null, 0];
      const isWiped = step === "given" && machine.identity === null &&
        this.#prng.chance(WIPE_CHANCE);
      this.#later(() => isWiped ? this.#wipe(machine) : this.#restart(machine));
    };
    arm("start");
    machine.start();
    return machine;
  }

  /** Notes that something of this kind has happened. */
  count(kind: string): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
  }

  /** Ends the process of a machine, which is started again after a time. */
  crash(machine: FleetMachine, kind: CrashKind): void {
    if (!machine.isUp) return;
    this.#begin(kind, `${machine.name} crashes: ${kind}`);
    machine.crash(kind);
  }

  /** Stops a machine for a time, as SIGSTOP does. */
  pause({ name, machine: { runtime } }: FleetMachine, durationMs?: number): void {
    if (runtime === null || runtime.process.paused) return;
    this.#begin("pause", `${name} is paused`);
    runtime.process.pause();
    this.#later(() => {
      this.#fleet.timeline.add(`${name} resumes`);
      runtime.process.resume();
    }, durationMs);
  }

  /** Cuts some machines off from the others for a time. */
  partition(some: readonly FleetMachine[], durationMs?: number): void {
    const { machines, world: { network }, timeline } = this.#fleet;
    const from = some.map(({ host }) => host);
    const to = machines.map(({ host }) => host).filter((host) => !from.includes(host));
    this.#begin("partition", `${from.join(", ")} cut off`);
    network.cut({ from, to });
    this.#later(() => {
      timeline.add(`${from.join(", ")} connected again`);
      network.mend({ from, to });
    }, durationMs);
  }

  /** Damages a machine, if all votes are on sound disks: a second loss may take a person. */
  rot(victim: FleetMachine): void {
    const fleet = this.#fleet;
    const { watch } = victim;
    if (!this.mayRot || this.#rotten.has(victim) || !fleet.hasVoters(this.#plan.voters)) return;
    if (!victim.isLed || !fleet.isMember(victim) || watch!.lastApplied < 10) return;
    if (fleet.machines.some(({ damage }) => damage !== null)) return;
    const what = this.#prng.chance(0.75) ? "log" : "identity";
    this.count(`rotten_${what}`);
    this.#rotten.add(victim);
    victim.crash("kill");
    fleet.damage(victim, what);
  }

  #next(): void {
    this.#fleet.world.scheduler.schedule(() => {
      const up = this.#prng.shuffle(this.#fleet.machines.filter(({ isUp }) => isUp));
      if (!this.isCalm && up.length > 0) this.#strike(up);
      this.#next();
    }, this.#prng.range(1, this.#plan.gapMsMax));
  }

  #strike(up: readonly FleetMachine[]): void {
    const victim = up[0]!;
    const kind = this.#prng.pick(
      ["kill", "power_loss", "pause", "partition", "name_fails", "rot"] as const,
    );
    if (kind === "pause") this.pause(victim);
    else if (kind === "partition") this.partition(up.slice(0, this.#prng.range(1, 2)));
    else if (kind === "rot") this.rot(victim);
    else if (kind === "name_fails") {
      this.#begin(kind, `${victim.name} cannot resolve the name`);
      victim.resolver.fails = true;
      this.#later(() => victim.resolver.fails = false);
    } else this.crash(victim, kind);
  }

  #restart(machine: FleetMachine): void {
    if (!machine.isUp && this.#fleet.machines.includes(machine)) machine.start();
  }

  /** Its successor is at its address at once, while its id is that of a member. */
  #wipe(machine: FleetMachine): void {
    const fleet = this.#fleet;
    if (machine.isUp || !fleet.machines.includes(machine)) return;
    if (this.isCalm) return machine.start();
    this.count("newcomer_wiped");
    this.supervise(fleet.wipe(machine));
  }

  #begin(kind: string, text: string): void {
    this.count(kind);
    this.#fleet.timeline.add(text);
  }

  /** Most faults are short; some outlast the patience of a leader. */
  #later(mend: () => void, durationMs?: number): void {
    const { lastsMsMax } = this.#plan;
    this.#openCount += 1;
    this.#fleet.world.scheduler.schedule(() => {
      this.#openCount -= 1;
      mend();
    }, durationMs ?? this.#prng.range(1, this.#prng.chance(0.6) ? lastsMsMax >> 3 : lastsMsMax));
  }
}
