/**
 * Reads with the lease marker on every leader at the moments at which such a read could be wrong:
 * right after any node has applied a change, and while a change is being replicated. The clients of
 * simulate_sql.ts rarely read at those moments.
 *
 * Leaders are deposed, their disks stall, and their proposals often commit after they were reported
 * as lost. There is only one client, because any other write would make such a proposal void.
 */
import { RaftError } from "../../../../src/base/errors.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import {
  type LeaderHost,
  START_SERVICE,
} from "../../../../src/core/state_machine/leader_service.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import type { SqlService } from "../../../../src/stores/sql/leader/sql_service.ts";
import { encodeLeaseCall } from "../../../../src/stores/sql/protocol/lease_call.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import type {
  SimulationSubject,
  SubjectContext,
} from "../../../../src/tools/simulator/clients/workload.ts";
import type { FaultKind } from "../../../../src/tools/simulator/faults/fault_table.ts";
import { simulate } from "../../../../src/tools/simulator/simulation.ts";
import { drawPlan } from "../../../../src/tools/simulator/simulation_plan.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { LateEffects } from "./late_effects.ts";
import { sqlSubject } from "./simulate_sql.ts";
import { pipelineOf, type Reply, replyOf } from "./stand_in.ts";

const KINDS: readonly FaultKind[] = [
  "deposed_leader",
  "leadership_transfer",
  "member_demotion",
  "member_removal",
  "slight_clock_drift",
];
const READ = encodeLeaseCall(pipelineOf(["SELECT", "close"]));
/** Long enough for the followers to apply a change before the leader does. */
const STALL_MS = 60;

export function simulateSqlLeases(seed: number): ReturnType<typeof simulate> {
  // A plan has no override for lease reads, so use the first derived seed that enables them.
  let attempt = 0;
  while (!drawPlan(`${seed}-${attempt}`).leaseReads) attempt += 1;
  const cluster = { nodeCount: seed % 3 === 0 ? 5 : 3, witness: seed % 5 === 0, clientCount: 1 };
  const options = { ...cluster, seed: `${seed}-${attempt}`, durationMs: 12_000, kinds: KINDS };
  return simulate(options, { drain, subject: leaseSubject });
}

function leaseSubject(found: (error: unknown) => void): SimulationSubject {
  let context: SubjectContext;
  const probes = new LeaseProbes(found);
  const classOf = (id: number) =>
    class extends SqlWithKeys {
      override [START_SERVICE](host: LeaderHost) {
        const strikes = (oneIn: number) => host.random.uint32() % oneIn === 0 && !context.isCalm();
        const proposeSlowly: LeaderHost["propose"] = (command) => {
          if (strikes(2)) context.cluster.nodes[id - 1]!.machine.disk.stall(STALL_MS);
          probes.readOnAll();
          return host.propose(command);
        };
        const lateEffects = new LateEffects(() => strikes(8));
        const propose = lateEffects.delayProposals({ ...host, propose: proposeSlowly });
        const service = super[START_SERVICE]({ ...host, propose });
        probes.addLeader(id, { host, service });
        return service;
      }
    };
  const sql = sqlSubject({ pagesMax: 6, isPrompt: false, classOf }, found);
  return {
    ...sql,
    begin: (given) => sql.begin!(context = given),
    createMachine: (...args) => {
      const machine = sql.createMachine!(...args) as SqlWithKeys;
      machine.changeListeners.add(() => probes.changed(machine));
      return machine;
    },
  };
}

interface Leader {
  readonly host: LeaderHost;
  readonly service: SqlService;
}

class LeaseProbes {
  readonly found: (error: unknown) => void;
  /** The latest service of each node, by the node's id. */
  readonly #leaders = new Map<number, Leader>();
  /** The length of the longest list that a node has applied, and can therefore show to a client. */
  #appliedLength = 0;
  /** Far above the numbers that the client inserts. */
  #lastNumber = 1_000_000;

  constructor(found: (error: unknown) => void) {
    this.found = found;
  }

  /** The new leader writes at once, while the previous one may still consider itself the leader. */
  addLeader(id: number, leader: Leader): void {
    this.#leaders.set(id, leader);
    const write = pipelineOf([`INSERT ${++this.#lastNumber}`, "close"]);
    sleep(leader.host.clock, 0).then(() => send(leader, write)).catch(this.found);
  }

  /** Call it after a node has applied the last part of a change. */
  changed(machine: SqlWithKeys): void {
    const [, length = 0] = new Uint32Array(machine.files.read(2).slice(0, 8).buffer);
    if (length <= this.#appliedLength) return;
    this.#appliedLength = length;
    this.readOnAll();
  }

  readOnAll(): void {
    for (const leader of this.#leaders.values()) this.#read(leader).catch(this.found);
  }

  async #read(leader: Leader): Promise<void> {
    // The timer waits while the node is paused, and never fires after it has crashed.
    await sleep(leader.host.clock, 0);
    const lengthMin = this.#appliedLength;
    const list = (await send(leader, READ)).results?.[0]?.list;
    if (list === undefined) return;
    if (list.length < lengthMin) violate("a lease read missed an applied change");
    if (list.length > this.#appliedLength) violate("a lease read saw an uncommitted change");
  }
}

/** Returns an empty reply if the service has ended. */
function send({ service }: Leader, call: Uint8Array): Promise<Reply> {
  return service.call(call, { name: "", may: "write" })
    .then(replyOf, (error) => error instanceof RaftError ? {} : Promise.reject(error));
}

function violate(message: string): never {
  throw new PropertyViolation("Linearizability", message);
}
