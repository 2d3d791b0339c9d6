/**
 * Runs the clients and checkers for SQL and for keys on one simulated cluster. In addition to the
 * faults of `simulateSql`, nodes crash during saves, rebuild their files, and upgrade from format 11.
 */
import { crc32 } from "../../../../src/base/crypto/checksum.ts";
import type { PersistentContext } from "../../../../src/core/state_machine/persistent_state_machine.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import type { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import { mixedWorkload } from "../../../../src/tools/simulator/clients/mixed_workload.ts";
import type {
  SimulationSubject,
  SubjectContext,
  Workload,
} from "../../../../src/tools/simulator/clients/workload.ts";
import { frameFaultKinds } from "../../../../src/tools/simulator/faults/fault_table.ts";
import { simulate } from "../../../../src/tools/simulator/simulation.ts";
import { drawPlan } from "../../../../src/tools/simulator/simulation_plan.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { FormatUpgrade } from "./format_upgrade.ts";
import { sqlSubject } from "./simulate_sql.ts";

const PARTIES = {
  watcherCount: 1,
  transactionCount: 1,
  holderCount: 2,
  historyMax: null,
  quotaBytes: null,
  etcdWatcherCount: 0,
};

/** `plantBug` can change the key-value store of each node. */
export function simulateSqlWithKeys(
  seed: number,
  plantBug: (keys: KeyValueStore) => void = () => {},
): ReturnType<typeof simulate> {
  const options = {
    seed,
    durationMs: 12_000,
    clientCount: 2,
    nodeCount: 3,
    witness: seed % 4 === 0,
  };
  const plan = drawPlan(seed, options);
  const kinds = plan.faults.kinds.filter((kind) => !frameFaultKinds.includes(kind));
  const clocksAgree = plan.leaseReads || !kinds.includes("clock_drift");
  const subject = (found: (error: unknown) => void): SimulationSubject => {
    let context: SubjectContext;
    const upgrade = new FormatUpgrade(() => context);
    const keySubject = mixedWorkload({ ...PARTIES, clocksAgree });
    const savedStates = new Map<number, string>();
    const classOf = (id: number) => {
      const keys = keySubject.createMachine(id) as KeyValueStore;
      plantBug(keys);
      return observedClass({ id, keys, context, savedStates, found });
    };
    const sql = sqlSubject({ pagesMax: 6, isPrompt: false, classOf }, found);
    return {
      ...sql,
      ...seed % 3 === 0 && {
        olderChance: 0.7,
        olderFormatMin: 11,
        upgradeAtMs: 2_000,
        unfinished: () => upgrade.unfinished(),
      },
      begin: (given) => sql.begin!(context = given),
      hire: (options) => combine(sql.hire(options), keySubject.hire(options)),
    };
  };
  return simulate({ ...options, kinds }, { drain, subject });
}

interface ObservedNode {
  readonly id: number;
  readonly keys: KeyValueStore;
  readonly context: SubjectContext;
  /** The state at each save, by the checksum of its mark. */
  readonly savedStates: Map<number, string>;
  readonly found: (error: unknown) => void;
}

function observedClass(
  { id, keys, context, savedStates, found }: ObservedNode,
): typeof SqlWithKeys {
  const { cluster, timeline } = context;
  const node = cluster.nodes[id - 1]!;
  const { clock, random } = node.machine.runtime!;
  const strike = (withinMs: number, fault: () => void) =>
    clock.setTimer(() => context.isCalm() || fault(), random.uint32() % withinMs);
  // A checksum of the whole mark would be constant, because the mark contains its own.
  const idOf = (mark: Uint8Array) => crc32(mark.toReversed());
  let mayBeDamaged = true;
  return class extends SqlWithKeys {
    constructor(...[start, limits]: ConstructorParameters<typeof SqlWithKeys>) {
      super(start, limits, keys);
    }

    get #state(): string {
      return `pages ${this.files.state.version}, keys ${keys.stateHash().value}`;
    }

    override saveState(mark: Uint8Array): Promise<void> {
      savedStates.set(idOf(mark), this.#state);
      if (random.uint32() % 25 === 0) {
        strike(6, () => {
          timeline.add(`node ${id} loses power during a save`);
          cluster.crash(node, "power_loss");
          cluster.startAfter(node, 300);
        });
      }
      return super.saveState(mark);
    }

    override async openFiles(files: PersistentContext): Promise<Uint8Array | null> {
      const mark = await super.openFiles(files);
      const saved = mark && savedStates.get(idOf(mark));
      if (saved !== null && saved !== this.#state) {
        found(
          new PropertyViolation("Saved state", `node ${id} saved ${saved}, and has ${this.#state}`),
        );
      }
      if (mayBeDamaged) strike(20_000, () => files.reportDamage(new Error("Simulated damage")));
      mayBeDamaged = false;
      return mark;
    }
  };
}

function combine(sql: Workload, keys: Workload): Workload {
  return {
    get calledCount() {
      return sql.calledCount + keys.calledCount;
    },
    /** Is 0 unless both stores have served requests. */
    get answeredCount() {
      return Math.min(sql.answeredCount, keys.answeredCount);
    },
    set stopping(stopping: boolean) {
      sql.stopping = keys.stopping = stopping;
    },
    get idle() {
      return sql.idle && keys.idle;
    },
    probe: (served) => sql.probe(() => keys.probe(served)),
    check: () => sql.check() + keys.check(),
    lastOperations: (violation) => [sql, keys].flatMap((one) => one.lastOperations(violation)),
  };
}
