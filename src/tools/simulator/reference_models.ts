/**
 * Computes the results that every node's state machine must return, and compares the nodes with them
 * (see machine_checker.ts). A _reference model_ applies the whole log and never crashes.
 *
 * The earliest release that supports a version defines its correct behavior. If no such release can
 * replay the log from the start, the first node that applies an entry defines the result.
 */
import type { MachineVersion } from "../../base/types.ts";
import { ActiveVersion } from "../../core/state_machine/active_version.ts";
import type { StateMachine, VersionContext } from "../../core/state_machine/state_machine.ts";
import { stampingOf } from "../../core/state_machine/store_adapter.ts";
import {
  applyEntry,
  type CheckedRun,
  type Entry,
  type EntryAndQueryResults,
  NO_RESULT,
  type NodeMachineInstance,
  type Replica,
  resultsAgree,
} from "./checked_run.ts";
import { describeBytes } from "./describe_bytes.ts";
import type { NodeMachines } from "./node_machines.ts";
import type { Release } from "./releases.ts";

interface Model extends Replica {
  readonly active: ActiveVersion;
}

export interface ExpectedResults extends VersionContext {
  readonly results: EntryAndQueryResults;
  /** The release that has produced the results. Null for a model from `createModel`. */
  readonly release: Release | null;
}

export class ReferenceModels {
  /** One line for each applied entry, for the report of a failure. */
  readonly operationLines: string[] = [];
  readonly #run: CheckedRun;
  /** Oldest release first. A model is dropped if it throws or does not support the active version. */
  readonly #models = new Set<Model>();
  /** Keyed by index and version, because one entry can upgrade through several versions. */
  readonly #expectedResults = new Map<string, ExpectedResults>();

  constructor(run: CheckedRun) {
    this.#run = run;
  }

  /** Opens the user's model, or else one for each release that supports the initial `version`. */
  async open(machines: NodeMachines, version: MachineVersion): Promise<void> {
    const { releases, createModel } = this.#run.options;
    const modelReleases = createModel ? [null] : releases.filter(({ oldest }) => oldest <= version);
    for (const release of modelReleases) {
      const machine = (release?.create ?? createModel!)() as StateMachine;
      await machines.openModel(machine);
      this.#models.add({ machine, release, version, active: new ActiveVersion(machine) });
    }
    const [first] = this.#models;
    const results = [NO_RESULT, ...this.#run.queryAll(first!)];
    this.#expectedResults.set("first", { results, version, release: first!.release });
  }

  /** Reports a violation unless the node's results at an entry are the expected ones. */
  checkResults(
    instance: NodeMachineInstance,
    entry: Entry,
    found: EntryAndQueryResults,
  ): void {
    const { results: expected, release } = this.#expectedResultsAt(entry, instance, found);
    const at = found.findIndex((result, pos) => !resultsAgree(result, expected[pos]!));
    if (at < 0) return;
    const { command, context } = entry;
    const what = command === "tick" ? "a tick" : describeEntry(entry);
    const query = this.#run.options.queries[at - 1];
    const action = query === undefined
      ? "returned"
      : `responds to the query ${describeBytes(query)} with`;
    const history = instance.hasRestored
      ? "restored a snapshot earlier"
      : "also applied the whole log";
    const hint = release === null || release === instance.release
      ? ""
      : `. Version ${instance.version} ` +
        `is defined by ${release.name}: any change to a result or to the state needs a new version`;
    const instanceText = this.#run.describeInstance(instance);
    this.#run.reportViolation(
      `${instanceText} diverged at entry ${context.index}, ${what}: it ${action} ` +
        `${describeBytes(found[at]!)}, but a machine that applied the whole log returns ` +
        `${describeBytes(expected[at]!)}. Node ${instance.node} ${history}${hint}`,
    );
  }

  /** The models apply an entry when the first node reaches it, and their results are cached. */
  #expectedResultsAt(
    entry: Entry,
    instance: NodeMachineInstance,
    found: EntryAndQueryResults,
  ): ExpectedResults {
    const { version } = instance;
    const key = `${entry.context.index} ${version}`;
    const cached = this.#expectedResults.get(key);
    if (cached !== undefined) return cached;
    // If no model is left, this node defines the results.
    const expected = this.#applyToModels(entry, instance) ??
      {
        results: found.map((result) => result?.slice() ?? null),
        version,
        release: instance.release,
      };
    this.#expectedResults.set(key, expected);
    const result = typeof entry.command === "string"
      ? ""
      : ` → ${describeBytes(expected.results[0]!)}`;
    this.operationLines.push(`entry ${entry.context.index}  ${describeEntry(entry)}${result}`);
    return expected;
  }

  /** Returns the results of the earliest model that can apply the entry, and drops those that cannot. */
  #applyToModels(entry: Entry, instance: NodeMachineInstance): ExpectedResults | null {
    let expected: ExpectedResults | null = null;
    for (const model of this.#models) {
      const result = this.#applyToModel(model, entry, instance);
      if (result === null) {
        this.#models.delete(model);
        continue;
      }
      const { release, version } = model;
      expected ??= { results: [result, ...this.#run.queryAll(model)], version, release };
    }
    return expected;
  }

  /** Returns null if the model throws or does not support the version. */
  #applyToModel(
    model: Model,
    { command, context: { index, term, logTimeMs } }: Entry,
    { version, format, upgradeStamp = null }: NodeMachineInstance,
  ): Uint8Array | null {
    const { machine, active, release } = model;
    if (version > (release?.newest ?? Infinity)) return null;
    const context = { index, term, logTimeMs };
    model.version = version;
    if (format !== undefined) machine.useFormat?.(format);
    stampingOf(machine)?.useUpgradeStamp(upgradeStamp);
    try {
      if (active.isVersioned) active.upgradeTo(version, context);
      if (command === "upgrade") return NO_RESULT;
      const copy = typeof command === "string" ? command : command.slice();
      const versionedContext = { ...context, ...active.versionArgs[0] };
      return applyEntry(machine, { command: copy, context: versionedContext }).slice();
    } catch (cause) {
      const name = release === null ? "the model" : release.name;
      if (!this.#run.mayThrow(model)) {
        this.#run.reportException(`${name} threw at entry ${index}`, cause);
      }
      return null;
    }
  }

  /** Reports a violation unless the node's state equals the expected state at some entry. */
  checkRestored(instance: NodeMachineInstance): void {
    const found = this.#run.queryAll(instance);
    for (const { results: [, ...state], version } of this.#expectedResults.values()) {
      const isSame = state.every((result, pos) => resultsAgree(result, found[pos]!));
      if (isSame && version === instance.version) return;
    }
    const [, ...last] = [...this.#expectedResults.values()].at(-1)!.results;
    const describe = (results: EntryAndQueryResults) =>
      results.map((one) => one ? describeBytes(one) : "none");
    const foundText = describe(found);
    const instanceText = this.#run.describeInstance(instance);
    this.#run.reportViolation(
      `${instanceText} has restored a snapshot to a state that the cluster never had: it ` +
        `responds to the queries with ${foundText}, but after the last entry the results were ` +
        `${describe(last)}`,
    );
  }
}

function describeEntry({ command, context, label }: Entry): string {
  if (command === "upgrade") return `the upgrade to version ${context.version}`;
  return command === "tick" ? command : label ?? describeBytes(command);
}
