/**
 * The part of the Standard Schema interface (standardschema.dev) that typed state machines use.
 *
 * @module
 */
import { formatPath } from "./state/values.ts";

/** A schema from zod, Valibot, ArkType or another library that implements Standard Schema. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The properties that the standard defines. */
  readonly "~standard": {
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

interface Validation {
  readonly value?: unknown;
  readonly issues?: readonly {
    readonly message: string;
    readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[];
  }[];
}

const ISSUES_SHOWN_MAX = 5;

/** Returns the output of the schema for a value, or a description of the problems. */
export function validate(
  schema: StandardSchema,
  value: unknown,
): { readonly value: unknown } | { readonly problem: string } {
  const result = schema["~standard"].validate(value) as Validation | Promise<unknown>;
  if ("then" in result) {
    result.catch(() => {});
    return { problem: "its schema is asynchronous or has thrown an error" };
  }
  if (result.issues === undefined) return { value: result.value };
  const problems = result.issues.slice(0, ISSUES_SHOWN_MAX).map(({ message, path = [] }) => {
    const keys = Array.from(path, (step) => typeof step === "object" ? step.key : step);
    return `${formatPath(["input", ...keys])}: ${message}`;
  });
  return { problem: problems.join("; ") };
}
