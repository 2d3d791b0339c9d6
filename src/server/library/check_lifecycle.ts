/**
 * Validates the options that every kind of start accepts, and creates the state machine.
 *
 * @module
 */
import { checkMethods, checkOptions, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { RaftMonitor } from "./raft_monitor.ts";
import type { DiscoveryStartOptions, LifecycleOptions } from "./start_options.ts";

type AnyOptions = Partial<Omit<DiscoveryStartOptions, "listen">>;

/** The options that need the autopilot. */
const SUPERVISED = ["discovery", "selfRepair", "backup", "cli"] as const;

/** Returns the name of the first option that needs the autopilot. */
export function firstAutopilotOption(options: AnyOptions): string | undefined {
  return SUPERVISED.find((name) => options[name] !== undefined && options[name] !== false);
}

export function checkBooleanOption(name: string, value: unknown): void {
  if (value !== undefined && typeof value !== "boolean") {
    throw invalidArgument(name, value, "a boolean");
  }
}

/**
 * Validates the options that control how a node runs and stops, such as `dev` and `leaveOnStop`.
 */
export function checkLifecycle(options: AnyOptions): void {
  const { monitor, leaveOnStop, selfRepair, signal, onWait, backups } = options;
  if (monitor !== undefined && !(monitor instanceof RaftMonitor)) {
    throw invalidArgument("monitor", monitor, "the result of await RaftMonitor.open()");
  }
  checkBooleanOption("leaveOnStop", leaveOnStop);
  checkBooleanOption("selfRepair", selfRepair);
  checkBooleanOption("dev", options.dev);
  if (options.dev === true && firstAutopilotOption(options) !== undefined) {
    throw new InvalidRequestError(
      "Cannot use discovery, self-repair or scheduled backups on a development server",
      { fix: ["omit these settings in development mode"] },
    );
  }
  checkOptions({ signal });
  if (onWait !== undefined) checkMethods("the options", options, ["onWait"]);
  // `backups` is an internal hook, so the check for unknown names does not report this typo.
  if (backups !== undefined && typeof backups !== "function") {
    throw new InvalidRequestError('Cannot use the option "backups": did you mean backup?');
  }
}

/** Calls a factory, and returns any other value unchanged. */
export async function createMachine(
  source: LifecycleOptions["stateMachine"],
): Promise<{ readonly stateMachine?: StateMachine }> {
  if (typeof source !== "function") return source === undefined ? {} : { stateMachine: source };
  if (/^class\b/.test(Function.prototype.toString.call(source))) {
    throw new InvalidRequestError(
      `Cannot use a class as stateMachine: expected a function, as in () => new ${source.name}()`,
    );
  }
  const stateMachine = await source();
  // Otherwise a function without a return statement would select the key-value store.
  if (stateMachine === undefined) {
    throw invalidArgument("the result of stateMachine", stateMachine, "a state machine");
  }
  return { stateMachine };
}
