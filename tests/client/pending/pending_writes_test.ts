import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PendingWrites } from "../../../src/client/pending/pending_writes.ts";

/** Starts a write that ends when the test calls `finish`. */
function startWrite(writes: PendingWrites, callerSignal?: AbortSignal) {
  let signal!: AbortSignal;
  let resolve!: (reply: Uint8Array) => void;
  const reply = writes.run((given) => {
    signal = given;
    return new Promise((settle) => resolve = settle);
  }, callerSignal);
  const finish = () => {
    resolve(new Uint8Array(0));
    return reply;
  };
  return { signal, finish };
}

for (const hasConnectionSignals of [false, true]) {
  describe(`pending writes ${hasConnectionSignals ? "with" : "without"} connection signals`, () => {
    it("abort the current and later writes of a caller that has gone, and no others", async () => {
      const writes = new PendingWrites({ hasConnectionSignals });
      const caller = new AbortController();
      await startWrite(writes, caller.signal).finish();
      const current = startWrite(writes, caller.signal);
      const other = startWrite(writes, new AbortController().signal);
      caller.abort();
      const later = [startWrite(writes, caller.signal), startWrite(writes, AbortSignal.abort())];
      const aborted = [current, ...later, other].map(({ signal }) => signal.aborted);
      assert.deepEqual(aborted, [true, true, true, false]);
    });

    it("abort all current and later writes after cancel, but not their callers", async () => {
      const writes = new PendingWrites({ hasConnectionSignals });
      const [busy, idle] = [new AbortController().signal, new AbortController().signal];
      await startWrite(writes, idle).finish();
      const [first, second] = [startWrite(writes, busy), startWrite(writes, busy)];
      const withoutSignal = startWrite(writes);
      await first.finish();
      writes.cancel();
      const aborted = [second, withoutSignal, startWrite(writes, idle)]
        .map(({ signal }) => signal.aborted);
      assert.deepEqual([aborted, busy.aborted], [[true, true, true], false]);
    });

    it("keep following a signal after its write only for a connection", async () => {
      const caller = new AbortController();
      const write = startWrite(new PendingWrites({ hasConnectionSignals }), caller.signal);
      await write.finish();
      caller.abort();
      assert.equal(write.signal.aborted, hasConnectionSignals);
    });
  });
}
