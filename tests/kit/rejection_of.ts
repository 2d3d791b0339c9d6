import assert from "node:assert/strict";

/** Asserts that the promise rejects with an instance of `type`, and returns the error. */
export async function rejectionOf<Expected extends Error>(
  promise: Promise<unknown>,
  type: abstract new (...args: never[]) => Expected,
): Promise<Expected> {
  const error = await promise.then(() => assert.fail(`expected a ${type.name}`), (error) => error);
  assert.ok(error instanceof type, String(error));
  return error;
}
