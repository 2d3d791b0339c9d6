/**
 * A simulated operator that deploys the releases of a state machine node by node, while faults are
 * injected. For each release, it picks from these scenarios at random:
 *
 * - Upgrade directly.
 * - Deploy with `holdVersion`, and then either roll back or complete the upgrade.
 * - Deploy to some of the nodes without a hold, and then roll back.
 * - Deploy a release that lacks a required version to one node, which should refuse to run.
 *
 * The leader must not upgrade to a version unless every server has agreed to it, and every upgrade
 * must eventually happen.
 */
import { allServers } from "../../core/consensus/witness_quorum.ts";
import { DeniedError } from "../../base/errors.ts";
import { hasReasonCode } from "../../base/reason_codes.ts";
import { type MachineVersion, machineVersionOf, type NodeId } from "../../base/types.ts";
import { PropertyViolation } from "./checkers/raft_properties.ts";
import type { SubjectContext } from "./clients/workload.ts";
import type { Prng } from "./prng.ts";
import type { Release } from "./releases.ts";
import { isDownFromCorruption, type SimulatedNode } from "./cluster/simulated_cluster.ts";

const POLL_MS = 100;

const PAUSES_MS = [20, 200, 600];

/** The maximum time that a release runs before the next step of the rollout. */
const SOAK_MS_MAX = 1_500;

/** The release and the flags that a node is started with. */
export interface ReleaseAndFlags {
  readonly release: Release;
  readonly holdVersion: boolean;
  /** True if the node may refuse to run, because the release may lack a required version. */
  readonly mayRefuseToRun: boolean;
}

interface NodeStartRecord {
  readonly program: ReleaseAndFlags;
  readonly atMs: number;
}

/** Each yielded number is the delay before the next step, in milliseconds. */
type RolloutSteps = Generator<number, void>;

export class Rollout {
  /** Describes the current step for failure messages. Null after the rollout is complete. */
  pendingStep: string | null = "the first release is deployed";
  readonly #ctx: SubjectContext;
  readonly #countEvent: (what: string) => void;
  readonly #prng: Prng;
  readonly #pauseMs: number;
  /** What each node will run at its next start. */
  readonly #nextPrograms = new Map<NodeId, ReleaseAndFlags>();
  readonly #startsByNode = new Map<NodeId, NodeStartRecord[]>();
  /** The upgrade entries that were already checked, keyed by index and term. */
  readonly #checkedUpgradeEntries = new Set<string>();

  constructor(
    ctx: SubjectContext,
    { releases, countEvent }: {
      readonly releases: readonly Release[];
      readonly countEvent: (what: string) => void;
    },
  ) {
    this.#ctx = ctx;
    this.#countEvent = countEvent;
    this.#prng = ctx.world.prng.fork("rollout");
    this.#pauseMs = this.#prng.pick(PAUSES_MS);
    for (const { id } of ctx.cluster.nodes) {
      this.#nextPrograms.set(id, defaultProgram(releases[0]!));
      this.#startsByNode.set(id, []);
    }
    ctx.cluster.taps.add({ appended: (node) => this.#checkUpgrade(node) });
    const steps = this.#rollOutReleases(releases);
    const go = (): void => {
      const step = steps.next();
      if (step.done !== true) ctx.world.scheduler.schedule(go, step.value);
    };
    ctx.world.scheduler.schedule(go, 0);
  }

  recordStart(id: NodeId): ReleaseAndFlags {
    const program = this.#nextPrograms.get(id)!;
    this.#startsByNode.get(id)!.push({ program, atMs: this.#ctx.world.scheduler.nowMs });
    return program;
  }

  currentProgram(id: NodeId): ReleaseAndFlags | undefined {
    return this.#startsByNode.get(id)!.at(-1)?.program;
  }

  isExpectedFailure(id: NodeId, error: Error): boolean {
    const isRefused = this.currentProgram(id)?.mayRefuseToRun === true &&
      hasReasonCode(error, "machine_version_missing");
    if (isRefused) {
      this.#countEvent(error instanceof DeniedError ? "refused_joins" : "refused_starts");
    }
    return isRefused;
  }

  *#rollOutReleases(releases: readonly Release[]): RolloutSteps {
    const prng = this.#prng;
    yield* this.#awaitVersion(releases[0]!.newest);
    for (const [at, next] of releases.slice(1).entries()) {
      const before = releases[at]!;
      yield prng.range(0, SOAK_MS_MAX);
      if (next.oldest > before.oldest) {
        if (prng.chance(0.3)) yield* this.#deployWrongRelease("deleted_too_early", next);
        yield* this.#awaitOldVersionsUnneeded(next.oldest);
        this.#countEvent("rules_deleted");
      }
      if (prng.chance(0.4)) yield* this.#deployAndRollBack(before, next);
      const isHeld = next.newest > before.newest && prng.chance(0.4);
      if (isHeld) yield* this.#deploy({ ...defaultProgram(next), holdVersion: true });
      yield* this.#deploy(defaultProgram(next));
      yield* this.#awaitVersion(next.newest);
      this.#countEvent(isHeld ? "held_and_released" : "straight_up");
      if (next.newest > before.newest && prng.chance(0.4)) {
        yield* this.#deployWrongRelease("back_too_late", before);
      }
    }
    this.pendingStep = null;
  }

  /**
   * Deploys `next` and then rolls back. Without a hold, the rollback may be refused, because it is
   * possible only until the last member has the new release.
   */
  *#deployAndRollBack(before: Release, next: Release): RolloutSteps {
    const prng = this.#prng;
    const holdVersion = prng.chance(0.7);
    const all = prng.shuffle([...this.#ctx.cluster.nodes]);
    const nodes = holdVersion ? all : all.slice(0, prng.range(1, all.length));
    yield* this.#deploy({ ...defaultProgram(next), holdVersion }, nodes);
    yield prng.range(0, holdVersion ? SOAK_MS_MAX : this.#pauseMs);
    yield* this.#deploy({ ...defaultProgram(before), mayRefuseToRun: !holdVersion }, nodes);
    yield prng.range(0, SOAK_MS_MAX);
    this.#countEvent(holdVersion ? "held_and_back" : "back_without_hold");
  }

  /** Runs the wrong release on one node for a while. */
  *#deployWrongRelease(what: string, release: Release): RolloutSteps {
    const { nodes } = this.#ctx.cluster;
    const node = nodes.find(({ removed }) => removed) ?? this.#prng.pick(nodes);
    const right = this.#nextPrograms.get(node.id)!;
    this.#countEvent(what);
    // The node may accept the wrong release. Hold the version so that a rollback stays possible.
    const holdVersion = release.newest > right.release.newest;
    yield* this.#deploy({ release, holdVersion, mayRefuseToRun: true }, [node]);
    yield this.#prng.range(0, SOAK_MS_MAX);
    yield* this.#deploy(right, [node]);
  }

  /** Restarts `nodes` one at a time. A node that is down gets `program` at its next start. */
  *#deploy(program: ReleaseAndFlags, nodes = this.#ctx.cluster.nodes): RolloutSteps {
    const { cluster, timeline } = this.#ctx;
    const prng = this.#prng;
    const what = `${program.release.name}${program.holdVersion ? ", and holds the version" : ""}`;
    for (const node of prng.shuffle([...nodes])) {
      this.pendingStep = `node ${node.id} gets ${what}`;
      timeline.add(this.pendingStep);
      this.#nextPrograms.set(node.id, program);
      node.isUpgraded = true;
      if (node.running !== null && prng.chance(0.5)) void node.running.stop({ handOver: true });
      else if (node.up) {
        cluster.crash(node, "kill");
        cluster.startAfter(node, prng.range(0, this.#pauseMs));
      }
      while (node.up && this.currentProgram(node.id) !== program) yield POLL_MS;
      yield prng.range(0, this.#pauseMs);
    }
  }

  *#awaitVersion(version: MachineVersion): RolloutSteps {
    const { cluster } = this.#ctx;
    for (;; yield POLL_MS) {
      const { leader } = cluster;
      const status = leader?.running?.status();
      const waits = status?.machine?.waits.map(({ id, reason }) => ` (node ${id}: ${reason})`);
      this.pendingStep = `version ${version} is not active${waits?.join("") ?? ""}`;
      // A single node whose state machine throws stops as soon as it becomes leader, so read the
      // version from its log.
      const alone = cluster.nodes.length === 1 ? cluster.nodes[0]!.watch.configuration : null;
      if (alone !== null && machineVersionOf(alone) >= version) return;
      if (status === undefined || status.configurationIndex > status.commitIndex) continue;
      if (machineVersionOf(leader!.watch.configuration!) >= version) return;
      this.#replaceCorruptMember();
    }
  }

  /** Triggers snapshots until no node needs a version older than `version`. */
  *#awaitOldVersionsUnneeded(version: MachineVersion): RolloutSteps {
    const ready = new Set<string>();
    for (;; yield POLL_MS) {
      const needing = this.#ctx.cluster.nodes.filter(({ running, removed, rules }) => {
        if ((running?.status().machine?.needed ?? 0) >= version) ready.add(rules.instanceId);
        return !removed && !ready.has(rules.instanceId);
      });
      if (needing.length === 0) return;
      const node = this.#prng.pick(needing);
      this.pendingStep = `node ${node.id} still needs a version before ${version}`;
      node.running?.raft.triggerSnapshot().catch(() => {});
      this.#replaceCorruptMember();
    }
  }

  /** Replaces a member that cannot start because its data is corrupt. */
  #replaceCorruptMember(): void {
    const { cluster } = this.#ctx;
    const node = cluster.nodes.find((one) => isDownFromCorruption(one) && !one.lost);
    if (node !== undefined && cluster.members.replace(node.id)) {
      this.#countEvent("members_replaced");
    }
  }

  /**
   * Checks that every server has agreed to a new upgrade entry. The first node that appends the
   * entry is the leader that created it.
   */
  #checkUpgrade(node: SimulatedNode): void {
    const [before, latest] = node.watch.configurations.slice(-2);
    if (before === undefined || latest === undefined) return;
    const version = machineVersionOf(latest.configuration);
    if (version === machineVersionOf(before.configuration)) return;
    const key = `${latest.index} ${node.watch.termAt(latest.index)}`;
    if (this.#checkedUpgradeEntries.has(key)) return;
    this.#checkedUpgradeEntries.add(key);
    this.#countEvent(this.#ctx.isCalm() ? "raises_after_faults" : "raises_amid_faults");
    this.#ctx.timeline.add(`node ${node.id} upgrades the version to ${version}`);
    // The leader may rely on a report that a member sent before restarting. So accept every release
    // that the member has run since the leader's last start.
    const sinceMs = this.#startsByNode.get(node.id)!.at(-1)!.atMs;
    for (const { id } of allServers(latest.configuration)) {
      const starts = this.#startsByNode.get(id)!;
      const met = starts.filter((_, at) => (starts[at + 1]?.atMs ?? Infinity) >= sinceMs);
      if (met.some(({ program }) => highestAgreedVersion(program) >= version)) continue;
      const message = `node ${node.id} upgrades the version to ${version} at entry ` +
        `${latest.index}, while node ${id} does not support it or holds the upgrade`;
      this.#ctx.cluster.defects.push(new PropertyViolation("Version rule", message));
    }
  }
}

function defaultProgram(release: Release): ReleaseAndFlags {
  return { release, holdVersion: false, mayRefuseToRun: false };
}

function highestAgreedVersion({ release, holdVersion }: ReleaseAndFlags): MachineVersion {
  return holdVersion ? release.oldest : release.newest;
}
