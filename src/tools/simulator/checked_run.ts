/**
 * The terms and helpers that the checks of a state machine share (see machine_checker.ts). A _replica_
 * is any instance of the state machine: that of a node, or a reference model.
 */
import { isSameBytes } from "../../base/bytes.ts";
import type { TemporaryFiles } from "../../base/runtime/temporary_files.ts";
import type { Format, Index, MachineVersion, NodeId, Stamp } from "../../base/types.ts";
import type { HookedStateMachine } from "../../core/state_machine/hooked_state_machine.ts";
import type {
  ApplyContext,
  StateMachine,
  VersionContext,
} from "../../core/state_machine/state_machine.ts";
import { stampingOf } from "../../core/state_machine/store_adapter.ts";
import {
  declaredVersions,
  type VersionedStateMachine,
} from "../../core/state_machine/versioned_state_machine.ts";
import { PropertyViolation } from "./checkers/raft_properties.ts";
import { describeBytes } from "./describe_bytes.ts";
import { resultBytes } from "./machine_checks.ts";
import type { Release } from "./releases.ts";
import { isDiskFault } from "./world/simulated_disk.ts";

export interface CheckerOptions {
  /** Oldest first. The last release is the one under test. */
  readonly releases: readonly Release[];
  readonly files: TemporaryFiles;
  readonly createModel: (() => ModelMachine) | undefined;
  readonly queries: readonly Uint8Array[];
  readonly check: (machine: StateMachine) => void;
  /** If true, earlier releases may throw while they apply an entry. */
  readonly mendsThrows: boolean;
  /** Called when an earlier release throws such an allowed exception on a node. */
  readonly onAllowedThrow: (node: NodeId) => void;
  /** Returns the active version at an index according to the node's log, or null if unknown. */
  readonly versionAt: (node: NodeId, index: Index) => MachineVersion | null;
  readonly onError: (error: unknown) => void;
}

/**
 * The methods of a reference model. A model never crashes, so it needs no snapshot methods. If it
 * declares `machineVersions`, it receives the active version, as a `VersionedStateMachine` does.
 */
export type ModelMachine = Pick<
  StateMachine,
  "apply" | "query" | "tick" | "openState" | "closeState"
>;

/**
 * The result of an entry, followed by the result of each query after that entry. Null means that
 * the release or version does not support the query.
 */
export type EntryAndQueryResults = readonly (Uint8Array | null)[];

export interface Entry {
  readonly context: ApplyContext & Partial<VersionContext>;
  readonly command: Uint8Array | "tick" | "upgrade";
  /** Names the timer or the effect of an internal command. */
  readonly label?: string | null | undefined;
}

export interface Replica {
  readonly machine: HookedStateMachine & Partial<VersionedStateMachine>;
  /** Null for a model from `createModel`. */
  readonly release: Release | null;
  version: MachineVersion;
}

/** The state machine instance of one node process. */
export interface NodeMachineInstance extends Replica {
  readonly node: NodeId;
  readonly release: Release;
  hasRestored: boolean;
  /** Index of the entry at which the state machine threw, or 0 if it has not thrown. */
  stuckIndex: Index;
  /** The values that the node last passed to a typed state machine. The models need them too. */
  format?: Format;
  upgradeStamp?: Stamp | null;
}

/** A log time of 0 makes a query see the state as of the last entry. */
const AT_LAST_ENTRY = { logTimeMs: 0 };
export const NO_RESULT = new Uint8Array(0);

/** One simulation of a state machine: queries its replicas, and reports their defects. */
export class CheckedRun {
  readonly options: CheckerOptions;
  /** The release under test. */
  readonly newestRelease: Release;

  constructor(options: CheckerOptions) {
    this.options = options;
    this.newestRelease = options.releases.at(-1)!;
  }

  queryAll({ machine, release, version }: Replica): EntryAndQueryResults {
    const context = declaredVersions(machine) ? { ...AT_LAST_ENTRY, version } : AT_LAST_ENTRY;
    return this.options.queries.map((query) => {
      try {
        const run = () => machine.query(query, context);
        return resultBytes("query", stampingOf(machine)?.repeatably(run) ?? run()).slice();
      } catch (cause) {
        // An earlier release or version may not support this query.
        const isEarlier = (release ?? this.newestRelease) !== this.newestRelease ||
          version < this.newestRelease.newest;
        if (isEarlier) return null;
        this.reportException(`query failed on ${describeBytes(query)}`, cause);
        throw cause;
      }
    });
  }

  mayThrow({ release }: Replica): boolean {
    return this.options.mendsThrows && release !== null && release !== this.newestRelease;
  }

  describeInstance({ node, release }: NodeMachineInstance): string {
    return `node ${node}${this.releaseSuffix(release)}`;
  }

  releaseSuffix({ name }: Release): string {
    return this.options.releases.length === 1 ? "" : ` (${name})`;
  }

  callAndReportErrors<Result>(what: () => string, call: () => Result): Result {
    try {
      return call();
    } catch (cause) {
      this.reportException(what(), cause);
      throw cause;
    }
  }

  reportException(what: string, cause: unknown): void {
    if (isDiskFault(cause)) return;
    this.reportViolation(`${what}: ${cause instanceof Error ? cause.message : cause}`, cause);
  }

  reportViolation(message: string, cause?: unknown): void {
    const violation = new PropertyViolation("State machine", message);
    this.options.onError(Object.assign(violation, { cause }));
  }
}

export function applyEntry(machine: Replica["machine"], { command, context }: Entry): Uint8Array {
  if (typeof command !== "string") return resultBytes("apply", machine.apply(command, context));
  machine[command]?.(context as ApplyContext & VersionContext);
  return NO_RESULT;
}

export function resultsAgree(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one === null || other === null || isSameBytes(one, other);
}
