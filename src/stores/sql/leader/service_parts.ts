/**
 * The types that the parts of the leader's SQL service share.
 *
 * @module
 */
import type { LeaderHost, ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import type { PageMachine } from "../pages/page_machine.ts";
import type { Pipeline } from "../protocol/pipeline.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import type { SqlLimits } from "../protocol/sql_limits.ts";
import type { StartSqlProcess } from "../protocol/sql_process.ts";

export interface ServiceParts {
  readonly host: LeaderHost;
  readonly machine: PageMachine;
  readonly startProcess: StartSqlProcess;
  readonly limits: SqlLimits;
}

/** A pipeline request from its arrival until its reply. */
export interface PipelineCall {
  readonly body: Uint8Array;
  readonly pipeline: Pipeline;
  readonly caller: ServiceCaller;
  readonly arrivedMs: number;
  /** True after the call was taken from behind a slow statement. It then needs an idle process. */
  needsIdleProcess: boolean;
  reply(reply: Uint8Array | SqlFailure): void;
  /** Starts the call again if it has no baton, and fails it otherwise. It must have had no effect. */
  restart(): void;
}
