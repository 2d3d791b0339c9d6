/** Assertions that return the expected error, so that a test can check its fields. */
import assert from "node:assert/strict";

/** The class of an error. */
export type ErrorClass<Expected> = abstract new (...args: never[]) => Expected;

/** Asserts that `promise` rejects with an instance of `type`, and returns that error. */
export async function rejectionOf<Expected>(
  promise: Promise<unknown>,
  type: ErrorClass<Expected>,
): Promise<Expected> {
  const error = await promise.then(() => assert.fail(`expected a ${type.name}`), (error) => error);
  assert.ok(error instanceof type, `expected a ${type.name}, got ${error}`);
  return error;
}

/** Asserts that `action` throws an instance of `type`, and returns that error. */
export function thrownBy<Expected>(action: () => unknown, type: ErrorClass<Expected>): Expected {
  try {
    action();
  } catch (error) {
    assert.ok(error instanceof type, `expected a ${type.name}, got ${error}`);
    return error;
  }
  assert.fail(`expected a ${type.name}`);
}
