/**
 * Checks that Deno, Bun and Node load the same libraries and run `node:test` files unchanged. All
 * other tests rely on this.
 */
import * as capnp from "capnp-ts";
import { Command } from "commander";
import assert from "node:assert/strict";
import { after, before, describe, it, test } from "node:test";
import * as sortedBtree from "sorted-btree";
import * as z from "zod/mini";

/** The default export of a CommonJS module. Type checkers see it wrapped once or twice. */
type Unwrapped<Module> = Module extends { default: infer Inner } ? Inner : Module;

/** Returns the sorted-btree class. Runtimes wrap its default export differently. */
function bTreeClass(): Unwrapped<typeof sortedBtree.default> {
  const exported = sortedBtree.default as unknown as { default?: unknown };
  return (exported.default ?? exported) as Unwrapped<typeof sortedBtree.default>;
}

describe("toolchain", () => {
  const events: string[] = [];

  before(() => {
    events.push("before");
  });

  after(() => {
    assert.deepEqual(events, ["before", "sync", "async"]);
  });

  it("runs a synchronous test after the before hook", () => {
    assert.deepEqual(events, ["before"]);
    events.push("sync");
  });

  it("runs asynchronous tests in the order of the file", async () => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    events.push("async");
  });
});

test("capnp-ts writes a message with its segment table", () => {
  const message = new capnp.Message();
  message.getSegment(0);
  const bytes = new Uint8Array(message.toArrayBuffer());
  assert.equal(new DataView(bytes.buffer).getUint32(0, true), 0);
});

test("sorted-btree clones without sharing later writes", () => {
  const BTree = bTreeClass();
  const original = new BTree<string, number>([["a", 1], ["b", 2]]);
  const copy = original.clone();
  copy.set("c", 3);
  assert.equal(original.size, 2);
  assert.deepEqual([...copy.keys()], ["a", "b", "c"]);
});

test("zod rejects a value of the wrong type", () => {
  const schema = z.object({ id: z.int().check(z.positive()) });
  assert.equal(schema.safeParse({ id: 1 }).success, true);
  assert.equal(schema.safeParse({ id: "1" }).success, false);
});

test("commander parses an option with a value", () => {
  const program = new Command().exitOverride().option("--id <n>", "node id");
  program.parse(["--id", "7"], { from: "user" });
  assert.deepEqual(program.opts(), { id: "7" });
});
