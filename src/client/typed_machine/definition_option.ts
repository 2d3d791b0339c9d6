/**
 * Lets the option `stateMachine` be a definition. This file imports no other code of typed state
 * machines, so that a bundler can omit that code from a program that has no definition.
 *
 * @module
 */
import type { StateMachine } from "../../core/state_machine/state_machine.ts";

/** Marks a definition. The symbol is global, because a program can load the library twice. */
export const isDefinition: unique symbol = Symbol.for("raft.isDefinition");

/** Node options in which `stateMachine` is the result of `defineStateMachine`. */
export type WithDefinition<Options> = Options extends unknown ? Omit<Options, "stateMachine"> & {
    /** The definition. The node creates its own state machine from it. */
    readonly stateMachine: { (): StateMachine; readonly encode: unknown };
  }
  : never;

/** Replaces a definition with a new state machine. Returns all other options unchanged. */
export function withMachine<Options>(options: Options | WithDefinition<Options>): Options {
  const given = (options as { stateMachine?: unknown } | null)?.stateMachine;
  if (typeof given !== "function" || !(isDefinition in given)) return options as Options;
  return { ...options, stateMachine: (given as unknown as () => StateMachine)() } as Options;
}
