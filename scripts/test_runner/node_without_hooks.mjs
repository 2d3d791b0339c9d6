/**
 * Disables the promise hooks of Node's test runner, which cost a third of the CPU time of the unit
 * tests. Without them, an uncaught error still fails the run, but does not name its test.
 *
 * The runner also uses the hooks to track the current suite. Suites and tests extend
 * `AsyncResource`, so the constructor below reports them instead.
 *
 * This is plain JavaScript and must load before `node:test`, which reads both names on import.
 */
import asyncHooks from "node:async_hooks";

const { AsyncResource, createHook, executionAsyncId } = asyncHooks;
let noteResource = () => {};

asyncHooks.createHook = ({ init }) => {
  // Only the first hook belongs to the runner. Later hooks must work normally.
  asyncHooks.createHook = createHook;
  noteResource = init;
  return createHook({});
};

asyncHooks.AsyncResource = class extends AsyncResource {
  constructor(type, options) {
    super(type, options);
    noteResource(this.asyncId(), type, executionAsyncId(), this);
  }
};
