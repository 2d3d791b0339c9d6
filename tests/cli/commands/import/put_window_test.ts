import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PutWindow } from "../../../../src/cli/commands/import/put_window.ts";
import {
  IMPORT_INFLIGHT_BYTES_MAX,
  IMPORT_INFLIGHT_PUTS_MAX,
} from "../../../../src/base/limits.ts";

/** Lets pending promise callbacks run. */
function turn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

/** Puts that stay in flight until the test calls `end`. */
class HeldPuts {
  readonly window = new PutWindow();
  readonly #held = new Map<number, { readonly done: () => void; readonly fail: () => void }>();
  /** The numbers of the sent lines, in order. */
  readonly sent: number[] = [];

  add(recordNumber: number, { key = `${recordNumber}`, bytes = 1 } = {}): Promise<boolean> {
    const send = () => {
      this.sent.push(recordNumber);
      return new Promise<void>((resolve, reject) => {
        this.#held.set(recordNumber, {
          done: resolve,
          fail: () => reject(new Error(`line ${recordNumber}`)),
        });
      });
    };
    return this.window.add({ recordNumber, key: new TextEncoder().encode(key), bytes, send });
  }

  /** Completes the put of a line and lets its waiters run. */
  async end(number: number, how: "done" | "fail" = "done"): Promise<void> {
    this.#held.get(number)![how]();
    await turn();
  }
}

describe("PutWindow", () => {
  it("limits the number of puts in flight", async () => {
    const puts = new HeldPuts();
    for (let line = 1; line <= IMPORT_INFLIGHT_PUTS_MAX; line += 1) {
      assert.equal(await puts.add(line), true);
    }
    const next = puts.add(1_000);
    await turn();
    assert.equal(puts.sent.length, IMPORT_INFLIGHT_PUTS_MAX);
    await puts.end(7);
    assert.equal(await next, true);
    assert.equal(puts.sent.at(-1), 1_000);
  });

  it("limits the bytes in flight, but sends an oversized put on its own", async () => {
    const puts = new HeldPuts();
    assert.equal(await puts.add(1, { bytes: IMPORT_INFLIGHT_BYTES_MAX + 1 }), true);
    const next = puts.add(2);
    await turn();
    assert.deepEqual(puts.sent, [1]);
    await puts.end(1);
    assert.equal(await next, true);
    await puts.add(3, { bytes: IMPORT_INFLIGHT_BYTES_MAX - 1 });
    const last = puts.add(4);
    await turn();
    assert.deepEqual(puts.sent, [1, 2, 3]);
    await puts.end(3);
    assert.equal(await last, true);
  });

  it("sends puts of the same key one at a time and in order", async () => {
    const puts = new HeldPuts();
    await puts.add(1, { key: "a" });
    const second = puts.add(2, { key: "a" });
    await turn();
    assert.deepEqual(puts.sent, [1]);
    await puts.end(1);
    assert.equal(await second, true);
    assert.deepEqual(puts.sent, [1, 2]);
  });

  it("sends nothing after a failure and reports the lowest failed line", async () => {
    const puts = new HeldPuts();
    for (const line of [1, 2, 3]) await puts.add(line);
    await puts.end(3, "fail");
    assert.equal(puts.window.failure?.number, 3);
    assert.equal(await puts.add(4), false);
    await puts.end(1, "fail");
    await puts.end(2, "fail");
    await puts.window.drain();
    assert.deepEqual(puts.sent, [1, 2, 3]);
    const { number, error } = puts.window.failure ?? assert.fail("nothing has failed");
    assert.deepEqual([number, (error as Error).message], [1, "line 1"]);
  });

  it("stops waiting for capacity if a put fails", async () => {
    const puts = new HeldPuts();
    await puts.add(1, { bytes: IMPORT_INFLIGHT_BYTES_MAX });
    const next = puts.add(2);
    await puts.end(1, "fail");
    assert.equal(await next, false);
    assert.deepEqual(puts.sent, [1]);
  });

  it("resolves settled() when no put is in flight", async () => {
    const puts = new HeldPuts();
    await puts.window.drain();
    await puts.add(1);
    let isSettled = false;
    const settled = puts.window.drain().then(() => void (isSettled = true));
    await turn();
    assert.equal(isSettled, false);
    await puts.end(1);
    await settled;
  });
});
