/**
 * Checks that work ends with its caller. The clients record when the caller of a request has gone,
 * and this checker observes the tasks that the leader gives to its SQLite processes.
 *
 * The deadlines hold only if no fault delays a message, a process or a timer. A cut link holds back
 * the news of a departure, so the deadlines start again after the link has recovered.
 */
import {
  type SqlTask,
  STALL_MS,
  type StartSqlProcess,
} from "../../../../src/stores/sql/protocol/sql_process.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import type { SimulatedNetwork } from "../../../../src/tools/simulator/world/simulated_network.ts";

/** The time in which a departure reaches the leader through a forwarding node. */
const NOTICE_MS = 30;
/** A task can wait behind others, runs for a second, and is then stopped by a periodic check. */
const RUN_MS_MAX = STALL_MS + 1_000 + 100;
const STOP_MS = 100;
/** After a cut, TCP retransmits within a second. A node may then wait 500 ms for a half-close. */
const RECOVERY_MS = 1_500;

export class Departures {
  /** The time at which the caller has gone, by request id. */
  readonly #goneAtMs = new Map<number, number>();
  readonly #nowMs: () => number;
  readonly #found: (error: unknown) => void;
  #cutCount = 0;
  #recoveredAtMs = 0;

  constructor(nowMs: () => number, found: (error: unknown) => void) {
    this.#nowMs = nowMs;
    this.#found = found;
  }

  /** `graceMs` is the time for which the receiving node may still assume that the caller waits. */
  record(requestId: number, graceMs = 0): void {
    if (this.#goneAtMs.has(requestId)) return;
    // A cut link loses the connection's reset, so the node may never learn of the departure.
    this.#goneAtMs.set(requestId, this.#cutCount > 0 ? Infinity : this.#nowMs() + graceMs);
  }

  observeCuts(network: SimulatedNetwork): void {
    const [cut, mend] = [network.cut.bind(network), network.mend.bind(network)];
    network.cut = (selection) => {
      this.#cutCount += 1;
      cut(selection);
    };
    network.mend = (selection) => {
      this.#cutCount -= 1;
      this.#recoveredAtMs = this.#nowMs() + RECOVERY_MS;
      mend(selection);
    };
  }

  observe(start: StartSqlProcess): StartSqlProcess {
    return (path, listener, pageCheck) => {
      const unreported: { id: number | null; sentMs: number }[] = [];
      const process = start(path, {
        ...listener,
        reported: (report) => {
          const { id, sentMs } = unreported.shift()!;
          const hasRunLong = report.status === "done" && this.#nowMs() - sentMs > RUN_MS_MAX;
          if (hasRunLong) this.#check(id, "ran to its end", NOTICE_MS + STOP_MS);
          listener.reported(report);
        },
      }, pageCheck);
      const send = (task: SqlTask): void => {
        const id = task.type === "run" ? JSON.parse(new TextDecoder().decode(task.body)).id : null;
        this.#check(id, "was started", NOTICE_MS);
        unreported.push({ id, sentMs: this.#nowMs() });
        process.send(task);
      };
      return { send, kill: () => process.kill() };
    };
  }

  #check(id: number | null, what: string, allowedMs: number): void {
    const goneAtMs = this.#goneAtMs.get(id!) ?? Infinity;
    const lateMs = this.#nowMs() - goneAtMs;
    const noticedAtMs = Math.max(goneAtMs, this.#recoveredAtMs) + allowedMs;
    if (this.#cutCount > 0 || this.#nowMs() <= noticedAtMs) return;
    const message = `request ${id} ${what} ${Math.round(lateMs)} ms after its caller had gone`;
    this.#found(new PropertyViolation("Cancellation", message));
  }
}
