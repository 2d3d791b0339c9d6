/**
 * The operator who takes a simulated cluster through the releases of its state machine, node by
 * node, whatever else goes wrong meanwhile: straight up; with the version held, and then back or
 * on; or back from half of the way. Now and then a node gets a release that the cluster has left
 * behind, or one without rules that are still needed: it is refused, and gets the right one.
 *
 * No version may be raised that a member has not agreed to, and each must be in the end.
 *
 * @module
 */
import { allServers } from "../../core/consensus/witness_quorum.ts";
import { DeniedError } from "../../base/errors.ts";
import { hasReasonCode } from "../../base/reason_codes.ts";
import { type MachineVersion, machineVersionOf, type NodeId } from "../../base/types.ts";
import { PropertyViolation } from "./checkers/raft_properties.ts";
import type { SubjectScene } from "./clients/workload.ts";
import type { Prng } from "./prng.ts";
import type { Release } from "./releases.ts";
import { isRefusing, type SimulatedNode } from "./cluster/simulated_cluster.ts";

/** How often the operator looks at what is waited for, in milliseconds. */
const LOOK_EVERY_MS = 100;

/** The longest pauses between two nodes, of which a seed has one. */
const PAUSES_MS = [20, 200, 600];

/** How long a release runs at most before the next step, in milliseconds. */
const STAY_MS_MAX = 1_500;

/** What a node is started with. */
export interface Program {
  readonly release: Release;
  readonly holdVersion: boolean;
  /** It may lack a version of the cluster. */
  readonly isRisky: boolean;
}

/** One start of a node. */
interface Start {
  readonly program: Program;
  readonly atMs: number;
}

/** Steps, and between them the milliseconds to wait. */
type Steps = Generator<number, void>;

export class Rollout {
  /** What the operator is at; null once the last release runs everywhere, with its version. */
  unfinished: string | null = "the first release is deployed";
  readonly #scene: SubjectScene;
  readonly #count: (what: string) => void;
  readonly #prng: Prng;
  readonly #pauseMs: number;
  /** What each node gets at its next start. */
  readonly #programs = new Map<NodeId, Program>();
  readonly #starts = new Map<NodeId, Start[]>();
  /** The configurations that were looked at, by index and term. */
  readonly #seen = new Set<string>();

  /** Begins with the first release on every node; `count` is told what happens. */
  constructor(
    scene: SubjectScene,
    { releases, count }: {
      readonly releases: readonly Release[];
      readonly count: (what: string) => void;
    },
  ) {
    this.#scene = scene;
    this.#count = count;
    this.#prng = scene.world.prng.fork("rollout");
    this.#pauseMs = this.#prng.pick(PAUSES_MS);
    for (const { id } of scene.cluster.nodes) {
      this.#programs.set(id, programOf(releases[0]!));
      this.#starts.set(id, []);
    }
    scene.cluster.taps.add({ appended: (node) => this.#checkRaises(node) });
    const steps = this.#run(releases);
    const go = (): void => {
      const step = steps.next();
      if (step.done !== true) scene.world.scheduler.schedule(go, step.value);
    };
    scene.world.scheduler.schedule(go, 0);
  }

  /** A node starts: with this. */
  start(id: NodeId): Program {
    const program = this.#programs.get(id)!;
    this.#starts.get(id)!.push({ program, atMs: this.#scene.world.scheduler.nowMs });
    return program;
  }

  /** What a node was last started with. */
  programAt(id: NodeId): Program | undefined {
    return this.#starts.get(id)!.at(-1)?.program;
  }

  /** Whether a node has stopped as it was given a release that may not fit, and does not. */
  explains(id: NodeId, error: Error): boolean {
    const isRefused = this.programAt(id)?.isRisky === true &&
      hasReasonCode(error, "machine_version_missing");
    if (isRefused) this.#count(error instanceof DeniedError ? "refused_joins" : "refused_starts");
    return isRefused;
  }

  *#run(releases: readonly Release[]): Steps {
    const prng = this.#prng;
    yield* this.#awaitVersion(releases[0]!.newest);
    for (const [at, next] of releases.slice(1).entries()) {
      const before = releases[at]!;
      yield prng.range(0, STAY_MS_MAX);
      if (next.oldest > before.oldest) {
        if (prng.chance(0.3)) yield* this.#mistake("deleted_too_early", next);
        yield* this.#awaitUnneeded(next.oldest);
        this.#count("rules_deleted");
      }
      if (prng.chance(0.4)) yield* this.#tryAndUndo(before, next);
      const isHeld = next.newest > before.newest && prng.chance(0.4);
      if (isHeld) yield* this.#deploy({ ...programOf(next), holdVersion: true });
      yield* this.#deploy(programOf(next));
      yield* this.#awaitVersion(next.newest);
      this.#count(isHeld ? "held_and_released" : "straight_up");
      if (next.newest > before.newest && prng.chance(0.4)) {
        yield* this.#mistake("back_too_late", before);
      }
    }
    this.unfinished = null;
  }

  /** Without a hold the way back is open until the last member has the release: who knows when? */
  *#tryAndUndo(before: Release, next: Release): Steps {
    const prng = this.#prng;
    const holdVersion = prng.chance(0.7);
    const all = prng.shuffle([...this.#scene.cluster.nodes]);
    const nodes = holdVersion ? all : all.slice(0, prng.range(1, all.length));
    yield* this.#deploy({ ...programOf(next), holdVersion }, nodes);
    yield prng.range(0, holdVersion ? STAY_MS_MAX : this.#pauseMs);
    yield* this.#deploy({ ...programOf(before), isRisky: !holdVersion }, nodes);
    yield prng.range(0, STAY_MS_MAX);
    this.#count(holdVersion ? "held_and_back" : "back_without_hold");
  }

  /** One node has the wrong release for a while: if any is out of the cluster, that one. */
  *#mistake(what: string, release: Release): Steps {
    const { nodes } = this.#scene.cluster;
    const node = nodes.find(({ removed }) => removed) ?? this.#prng.pick(nodes);
    const right = this.#programs.get(node.id)!;
    this.#count(what);
    // One that is taken after all must not close the way back.
    const holdVersion = release.newest > right.release.newest;
    yield* this.#deploy({ release, holdVersion, isRisky: true }, [node]);
    yield this.#prng.range(0, STAY_MS_MAX);
    yield* this.#deploy(right, [node]);
  }

  /** A node that is down gets the program when it comes back. */
  *#deploy(program: Program, nodes = this.#scene.cluster.nodes): Steps {
    const { cluster, timeline } = this.#scene;
    const prng = this.#prng;
    const what = `${program.release.name}${program.holdVersion ? ", and holds the version" : ""}`;
    for (const node of prng.shuffle([...nodes])) {
      this.unfinished = `node ${node.id} gets ${what}`;
      timeline.add(this.unfinished);
      this.#programs.set(node.id, program);
      node.isUpgraded = true;
      if (node.running !== null && prng.chance(0.5)) void node.running.stop({ handOver: true });
      else if (node.up) {
        cluster.crash(node, "kill");
        cluster.startAfter(node, prng.range(0, this.#pauseMs));
      }
      while (node.up && this.programAt(node.id) !== program) yield LOOK_EVERY_MS;
      yield prng.range(0, this.#pauseMs);
    }
  }

  *#awaitVersion(version: MachineVersion): Steps {
    const { cluster } = this.#scene;
    for (;; yield LOOK_EVERY_MS) {
      const { leader } = cluster;
      const status = leader?.running?.status();
      const waits = status?.machine?.waits.map(({ id, reason }) => ` (node ${id}: ${reason})`);
      this.unfinished = `version ${version} is not active${waits?.join("") ?? ""}`;
      // An only member that throws stops as soon as it leads.
      const alone = cluster.nodes.length === 1 ? cluster.nodes[0]!.watch.configuration : null;
      if (alone !== null && machineVersionOf(alone) >= version) return;
      if (status === undefined || status.configurationIndex > status.commitIndex) continue;
      if (machineVersionOf(leader!.watch.configuration!) >= version) return;
      this.#replaceGone();
    }
  }

  /** Waits until no node says that it needs a version before this one, and helps by snapshots. */
  *#awaitUnneeded(version: MachineVersion): Steps {
    const ready = new Set<string>();
    for (;; yield LOOK_EVERY_MS) {
      const needing = this.#scene.cluster.nodes.filter(({ running, removed, rules }) => {
        if ((running?.status().machine?.needed ?? 0) >= version) ready.add(rules.instanceId);
        return !removed && !ready.has(rules.instanceId);
      });
      if (needing.length === 0) return;
      const node = this.#prng.pick(needing);
      this.unfinished = `node ${node.id} still needs a version before ${version}`;
      // What fails is tried again.
      node.running?.raft.triggerSnapshot().catch(() => {});
      this.#replaceGone();
    }
  }

  /** A member whose data have rotted is gone for good: it is removed, and joins anew. */
  #replaceGone(): void {
    const { cluster } = this.#scene;
    const node = cluster.nodes.find((one) => isRefusing(one) && !one.lost);
    if (node !== undefined && cluster.members.replace(node.id)) this.#count("members_replaced");
  }

  /** The first node that has an entry is the leader that made it. */
  #checkRaises(node: SimulatedNode): void {
    const [before, latest] = node.watch.configurations.slice(-2);
    if (before === undefined || latest === undefined) return;
    const version = machineVersionOf(latest.configuration);
    if (version === machineVersionOf(before.configuration)) return;
    const key = `${latest.index} ${node.watch.termAt(latest.index)}`;
    if (this.#seen.has(key)) return;
    this.#seen.add(key);
    this.#count(this.#scene.isCalm() ? "raises_after_faults" : "raises_amid_faults");
    this.#scene.timeline.add(`node ${node.id} upgrades the version to ${version}`);
    // It may go by what a member said that has been started anew since.
    const sinceMs = this.#starts.get(node.id)!.at(-1)!.atMs;
    for (const { id } of allServers(latest.configuration)) {
      const starts = this.#starts.get(id)!;
      const met = starts.filter((_, at) => (starts[at + 1]?.atMs ?? Infinity) >= sinceMs);
      if (met.some(({ program }) => agreedBy(program) >= version)) continue;
      const message = `node ${node.id} upgrades the version to ${version} at entry ` +
        `${latest.index}, while node ${id} does not support it or holds the upgrade`;
      this.#scene.cluster.defects.push(new PropertyViolation("Version rule", message));
    }
  }
}

function programOf(release: Release): Program {
  return { release, holdVersion: false, isRisky: false };
}

/** The last version that a program agrees to. */
function agreedBy({ release, holdVersion }: Program): MachineVersion {
  return holdVersion ? release.oldest : release.newest;
}
