/**
 * The result type for the checks of `raft doctor`, and its constructors.
 *
 * @module
 */
import type { HealthVerdict } from "../../../wire/messages/health_verdict.ts";
import { ExitCode } from "../../errors/exit_codes.ts";

export interface CheckResult {
  readonly name: string;
  readonly status: "ok" | "warning" | "problem";
  readonly message: string;
  /** The suggested fixes, one step per element. */
  readonly fix: readonly string[];
  /** The exit code that the command uses if this is the most severe problem. */
  readonly exit: ExitCode;
  /** The cluster's health verdict. Set only on the check that reports it. */
  readonly health?: HealthVerdict;
}

/** Creates the result for a check that has passed. */
export function ok(name: string, message: string): CheckResult {
  return { name, status: "ok", message, fix: [], exit: ExitCode.ok };
}

/** Creates the result for something that works but needs attention. */
export function warning(name: string, message: string, fix: readonly string[]): CheckResult {
  return { name, status: "warning", message, fix, exit: ExitCode.ok };
}

/** Creates the result for something that is broken or will break soon. */
export function problem(
  name: string,
  { message, fix, exit = ExitCode.condition }: {
    readonly message: string;
    readonly fix: readonly string[];
    readonly exit?: ExitCode;
  },
): CheckResult {
  return { name, status: "problem", message, fix, exit };
}
