/**
 * Logs problems in _handlers_, which are the application's functions for the commands and queries
 * of a typed state machine. A handler's result must be the same on every replica, so it cannot
 * include details that depend on the JavaScript engine. Those go to the node's logger instead.
 *
 * Call these methods only outside a handler. While a handler runs, `Date` and `Math.random` are
 * replaced with deterministic versions. A logger would then print the wrong time, or consume random
 * numbers of the command on this node only.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import type { WarningSink } from "../../core/state_machine/handler_limit.ts";
import type { Operation } from "./operations.ts";
import { formatPath, type LostProperty } from "./state/values.ts";

/** The messages of these errors come from the JavaScript engine, and differ between runtimes. */
export const ENGINE_ERRORS: readonly string[] = [
  ...["TypeError", "RangeError", "ReferenceError", "SyntaxError", "URIError"],
  ...["DataCloneError", "InvalidCharacterError"],
];

export type HandlerIdentity = Pick<Operation, "name"> & { readonly handler: unknown };

/**
 * The handlers for which `warnOfLostProperty` has run, so that each causes only one warning.
 * `raft rehearse` loads the same module many times, which creates new function objects. The set is
 * therefore global, and identifies a handler by its name and source text.
 */
const warnedHandlers = new Set<string>();

function keyOf({ name, handler }: HandlerIdentity): string {
  return `${name} ${handler}`;
}

export class HandlerLog {
  /**
   * The node's logger, or null for the console. `orElse` discards the logger's exceptions, because
   * they must not change the result of a command.
   */
  warn: WarningSink | null = null;

  reportIfEngineError({ kind, name }: Operation, thrown: unknown): void {
    orElse(() => {
      // A handler can throw any value. If reading its name fails, as for null, `orElse` ignores
      // that.
      const error = thrown as Error;
      // The message of any other error comes from the application, and reaches the caller in the
      // result.
      if (!ENGINE_ERRORS.includes(error.name)) return;
      const message = `The handler of the ${kind} "${name}" threw a ${error.name}`;
      if (this.warn === null) return console.error(`${message}:`, thrown);
      this.warn(message, {
        event: "handler_threw",
        reason: error.message,
        stack: error.stack ?? "",
      });
    }, undefined);
  }

  hasWarnedOfLostProperty(identity: HandlerIdentity): boolean {
    return warnedHandlers.has(keyOf(identity));
  }

  /** Warns that a handler has stored a property that the state cannot keep, such as a getter. */
  warnOfLostProperty(identity: HandlerIdentity, { path, problem }: LostProperty): void {
    warnedHandlers.add(keyOf(identity));
    const message = `The handler "${identity.name}" stored ${formatPath(path)}, which ` +
      `${problem}. The state keeps only the current value of a getter, and drops other special ` +
      "properties. Use an ordinary property of an object";
    if (this.warn === null) console.warn(message);
    else orElse(() => this.warn!(message, { event: "property_not_stored" }), undefined);
  }
}
