/**
 * Combines the page machine of every server with the SQL service of the leader.
 *
 * @module
 */
import {
  type LeaderHost,
  type ServedMachine,
  START_SERVICE,
} from "../../core/state_machine/leader_service.ts";
import { SqlService } from "./leader/sql_service.ts";
import { PageMachine } from "./pages/page_machine.ts";
import type { SqlLimits } from "./protocol/sql_limits.ts";
import type { StartSqlProcess } from "./protocol/sql_process.ts";

export class SqlMachine extends PageMachine implements ServedMachine {
  readonly #startProcess: StartSqlProcess;
  readonly limits: SqlLimits;

  constructor(startProcess: StartSqlProcess, limits: SqlLimits) {
    super();
    this.#startProcess = startProcess;
    this.limits = limits;
  }

  [START_SERVICE](host: LeaderHost): SqlService {
    const startProcess = this.#startProcess;
    return new SqlService({ host, machine: this, startProcess, limits: this.limits });
  }
}
