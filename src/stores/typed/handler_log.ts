/**
 * Reports problems in the application's handlers. The reports are not replicated, so they may
 * contain text from the JavaScript engine.
 *
 * Call these methods only outside a handler. A logger must not see the replaced `Date`, or draw from
 * a command's random numbers.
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

/** Identifies handlers by name and source text, because a rehearsal loads a module many times. */
const warnedHandlers = new Set<string>();

function keyOf({ name, handler }: HandlerIdentity): string {
  return `${name} ${handler}`;
}

export class HandlerLog {
  /** Null selects the console. An exception of the logger must not change a result. */
  warn: WarningSink | null = null;

  reportIfEngineError({ kind, name }: Operation, thrown: unknown): void {
    orElse(() => {
      const error = thrown as Error;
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

  hasWarned(identity: HandlerIdentity): boolean {
    return warnedHandlers.has(keyOf(identity));
  }

  lostProperty(identity: HandlerIdentity, { path, problem }: LostProperty): void {
    warnedHandlers.add(keyOf(identity));
    const message = `The handler "${identity.name}" stored ${formatPath(path)}, which ` +
      `${problem}. The state keeps only the current value of a getter, and drops other special ` +
      "properties. Use an ordinary property of an object";
    if (this.warn === null) console.warn(message);
    else orElse(() => this.warn!(message, { event: "property_not_stored" }), undefined);
  }
}
