/**
 * A workload that adds watches, transactions, reads at older revisions, locks and writes through
 * the gateways to the basic key-value clients. The nodes run the normal key-value store, extended
 * to forward each applied entry to a reference model.
 *
 * @module
 */
import type { HeldLock } from "../../../client/recipes/lock.ts";
import { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import type { SnapshotParts } from "../../../core/state_machine/hooked_state_machine.ts";
import type { SnapshotFrameMemory } from "../../../core/state_machine/snapshot_frames.ts";
import type {
  ApplyContext,
  QueryContext,
  StateHash,
} from "../../../core/state_machine/state_machine.ts";
import type { Format, Index } from "../../../base/types.ts";
import { checkFencing } from "../checkers/fencing_rule.ts";
import { ReferenceStore } from "../checkers/reference_store.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { describeChange } from "../checkers/watch_rule.ts";
import { SimulatedClients } from "./simulated_clients.ts";
import { GUARDED, LOCKS, SimulatedHolder } from "./simulated_holders.ts";
import { SimulatedEtcdWatcher } from "./simulated_etcd_watchers.ts";
import { SimulatedGatewayWriter } from "./simulated_gateway_writers.ts";
import { SimulatedTransactions } from "./simulated_transactions.ts";
import { SimulatedWatcher } from "./simulated_watchers.ts";
import type { PartyPlan } from "../simulation_plan.ts";
import type { MixedOptions, SimulationSubject, Workload, WorkloadOptions } from "./workload.ts";

const CHANGES_SHOWN = 30;
/** Matches the violations that only the additional clients of this workload can detect. */
const OWN_VIOLATIONS = /^(?:Watch|Transaction|Older revisions|Lock|Fencing|Gateway):/;

/** Returns the subject of a simulation in which mixed clients use the key-value store. */
export function mixedWorkload(
  plan: PartyPlan & Pick<MixedOptions, "clocksAgree">,
): SimulationSubject {
  const referenceStore = new ReferenceStore();
  return {
    createMachine: () => new ObservedStore(referenceStore),
    hire: (options) => new MixedClients(options, plan, referenceStore),
  };
}

/** A key-value store that forwards every entry it applies to the reference model. */
class ObservedStore extends KeyValueStore {
  /** Forces every command that accesses two or more keys to be applied in several parts. */
  override stepsAtOnce = 1;
  override dropsState = true;
  readonly #referenceStore: ReferenceStore;
  #lastIndex: Index = 0;
  #isApplying = false;

  constructor(referenceStore: ReferenceStore) {
    super();
    this.#referenceStore = referenceStore;
  }

  override applyPart(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array | null {
    const isBegun = context.index === this.#lastIndex;
    this.#lastIndex = context.index;
    if (!isBegun) this.#referenceStore.apply(bytes.subarray(start, end), context);
    const answer = super.applyPart(bytes, start, end, context);
    this.#isApplying = answer === null;
    return answer;
  }

  override beginQuery(
    bytes: Uint8Array,
    context: QueryContext,
  ): ReturnType<KeyValueStore["beginQuery"]> {
    this.#detectTornRead("a query");
    return super.beginQuery(bytes, context);
  }

  override stateHash(): StateHash {
    this.#detectTornRead("a hash");
    return super.stateHash();
  }

  override takeSnapshotInParts(memory?: SnapshotFrameMemory): SnapshotParts | null {
    this.#detectTornRead("a snapshot");
    return super.takeSnapshotInParts(memory);
  }

  override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await super.restoreSnapshot(chunks);
    this.#isApplying = false;
  }

  /** A read while an entry is partly applied could return a state that never existed. */
  #detectTornRead(what: string): void {
    if (!this.#isApplying) return;
    this.#referenceStore.tornReadMessage ??=
      `${what} was requested while entry ${this.#lastIndex} was applied`;
  }

  override tick(context: ApplyContext): void {
    this.#referenceStore.apply(null, context);
    super.tick(context);
  }

  override useFormat(format: Format): void {
    super.useFormat(format);
    this.#referenceStore.format = Math.max(this.#referenceStore.format, format);
    if (this.history.isOn) this.#referenceStore.firstHistoryRevision ??= this.history.keptFrom;
  }
}

class MixedClients implements Workload {
  readonly #referenceStore: ReferenceStore;
  readonly #watchers: readonly (SimulatedWatcher | SimulatedEtcdWatcher)[];
  /** These clients and `#otherClients` stop at the end of a run, while the watchers keep running. */
  readonly #clients: SimulatedClients;
  readonly #otherClients:
    readonly (SimulatedTransactions | SimulatedHolder | SimulatedGatewayWriter)[];
  readonly #gatewayWriters: readonly SimulatedGatewayWriter[];

  constructor(
    workload: WorkloadOptions,
    plan: PartyPlan & Pick<MixedOptions, "clocksAgree">,
    referenceStore: ReferenceStore,
  ) {
    const options = { ...workload, ...plan, referenceStore };
    const holders = new Map<HeldLock, number>();
    const names = (kind: string, length: number): string[] =>
      Array.from({ length }, (_, at) => `${kind}-${at + 1}`);
    this.#referenceStore = referenceStore;
    this.#clients = new SimulatedClients(workload);
    this.#watchers = [
      ...names("watcher", plan.watcherCount).map((name) => new SimulatedWatcher(name, options)),
      ...names("etcd-watcher", plan.etcdWatcherCount).map((name) =>
        new SimulatedEtcdWatcher(name, options)
      ),
    ];
    this.#gatewayWriters = names("gateway-writer", plan.gatewayWriterCount ?? 0).map((name) =>
      new SimulatedGatewayWriter(name, options)
    );
    this.#otherClients = [
      ...this.#gatewayWriters,
      ...names("transactions", plan.transactionCount).map((name) =>
        new SimulatedTransactions(name, options)
      ),
      ...names("holder", plan.holderCount).map((name) =>
        new SimulatedHolder(name, options, holders)
      ),
    ];
  }

  get calledCount(): number {
    return this.#sumOverClients(({ calledCount }) => calledCount);
  }

  get answeredCount(): number {
    return this.#sumOverClients(({ answeredCount }) => answeredCount);
  }

  get stopping(): boolean {
    return this.#clients.stopping;
  }

  set stopping(stopping: boolean) {
    for (const client of [this.#clients, ...this.#otherClients]) client.stopping = stopping;
  }

  /** True if all writing clients have stopped and all watchers have received every change. */
  get idle(): boolean {
    return [this.#clients, ...this.#otherClients, ...this.#watchers].every(({ idle }) => idle);
  }

  get unfinished(): string {
    return this.#watchers.map(({ unfinished }) => unfinished).join("");
  }

  probe(served: () => void): void {
    this.#clients.probe(served);
  }

  check(): number {
    const { tornReadMessage } = this.#referenceStore;
    if (tornReadMessage !== null) throw new PropertyViolation("Whole entries", tornReadMessage);
    for (const lock of LOCKS) checkFencing(this.#referenceStore, lock, GUARDED + lock);
    for (const writer of this.#gatewayWriters) writer.check();
    return this.#clients.check();
  }

  lastOperations(violation: string): string[] {
    if (!OWN_VIOLATIONS.test(violation)) return this.#clients.lastOperations(violation);
    return this.#referenceStore.changes.slice(-CHANGES_SHOWN).map(describeChange);
  }

  #sumOverClients(
    countOf: (client: Pick<Workload, "calledCount" | "answeredCount">) => number,
  ): number {
    const all = [this.#clients, ...this.#otherClients, ...this.#watchers];
    return all.reduce((sum, client) => sum + countOf(client), 0);
  }
}
