import assert from "node:assert/strict";

/** Asserts that `action` throws an instance of `type`, and returns the error. */
export function thrownBy<Expected extends Error>(
  action: () => unknown,
  type: abstract new (...args: never[]) => Expected,
): Expected {
  try {
    action();
  } catch (error) {
    assert.ok(error instanceof type, String(error));
    return error;
  }
  assert.fail(`expected a ${type.name}`);
}
