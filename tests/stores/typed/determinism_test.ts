/** The check that runs each handler twice, and the seeded functions of node:crypto. */
import assert from "node:assert/strict";
import nodeCrypto, { randomBytes, randomUUID } from "node:crypto";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine } from "../../../mod.ts";
import { decodeResponse } from "../../../src/stores/typed/messages.ts";
import { NewFields } from "../../../src/stores/typed/state/new_fields.ts";
import type { TypedMachine } from "../../../src/stores/typed/typed_machine.ts";
import { testStateMachine } from "../../../src/tools/testing/test_state_machine.ts";

const NOT_DETERMINISTIC = { handlerCode: "not_deterministic" };

describe("the determinism check", () => {
  let outside = 0;
  const machine = defineStateMachine({ values: [] as unknown[] })
    .effect("send", z.number(), () => {}, {
      outcome: ({ values }, outcome) => {
        if (outcome.ok) values.push((outcome.result as unknown as number[]).pop());
      },
    })
    .command("pop", z.array(z.int()), ({ values }, input) => values.push(input.pop()))
    .command("store", ({ values }) => void values.push({ id: outside++ }))
    .command("result", () => outside++)
    .command("effect", (_, { effects }) => void effects.send(outside++))
    .command("timer", (_, { schedule }) => void schedule.result({ afterMs: outside++ }))
    .command("error", () => assert.fail(`${outside++}`))
    .command("throwOnce", ({ values }) => void values.push(assert.ok(outside++ > 0)))
    .command("throwLater", ({ values }) => void values.push(assert.ok(outside++ === 0)))
    .command("plan", (_, { schedule }) => schedule.store({ afterMs: 0 }))
    .command("planPop", (_, { schedule, effects }) => {
      schedule.pop([3, 4], { afterMs: 0 });
      effects.send(0);
    })
    .command("print", () => console.log("once"));

  const names = ["store", "result", "effect", "timer", "error", "throwOnce", "throwLater"] as const;
  for (const name of names) {
    it(`rejects "${name}", and keeps none of its changes`, async () => {
      outside = 0;
      const test = testStateMachine(machine, { effects: { send: () => assert.fail("Sent") } });
      await assert.rejects(test.client[name](), NOT_DETERMINISTIC);
      await test.advance(10);
      assert.deepEqual(test.state.values, []);
    });
  }

  it("covers timers and migrations", async () => {
    const test = testStateMachine(machine);
    await test.client.plan();
    await assert.rejects(test.advance(0), { name: "HandlerError" });
    assert.deepEqual(test.state.values, []);
    const next = machine.version(2, () => ({ values: [outside++] }));
    await assert.rejects(test.deploy(next), { code: "not_deterministic" });
  });

  it("accepts handlers that modify their input", async () => {
    const test = testStateMachine(machine, { effects: { send: () => [5, 6] as never } });
    await test.client.pop([1, 2]);
    await test.client.planPop();
    await test.advance(0);
    assert.deepEqual(new Set(test.state.values), new Set([2, 4, 6]));
  });

  it("prints the output of a handler once", async () => {
    const [lines, { log }] = [[] as unknown[], console];
    console.log = (line) => void lines.push(line);
    try {
      await testStateMachine(machine).client.print();
    } finally {
      console.log = log;
    }
    assert.deepEqual(lines, ["once"]);
  });
});

it("testStateMachine refuses a release that adds a field without a migration", async () => {
  const test = testStateMachine(defineStateMachine({ a: 0 }));
  await assert.rejects(test.deploy(defineStateMachine({ a: 0, b: 0 })), {
    name: "InvalidRequestError",
  });
  const next = defineStateMachine({ a: 0 }).version(2, (state) => ({ ...state, b: 1 }));
  const migrated = await test.deploy(next);
  // A release may drop the old version, although a command could have deleted the migrated field.
  const emptied = await migrated.deploy(
    next.command("drop", (state) => delete (state as { b?: number }).b),
  );
  await emptied.client.drop();
  await emptied.deploy(defineStateMachine({ a: 0, b: 1 }, { versions: { oldest: 2, newest: 2 } }));
});

describe("a field that a release adds inside an object of the initial state", () => {
  const REFUSED = { name: "InvalidRequestError" };
  const first = defineStateMachine({ totals: { billed: 0, days: {} } as Record<string, unknown> })
    .command("drop", ({ totals }) => delete totals.billed)
    .command("close", (state) => void (state.totals = null as never));
  const withTotals = (totals: object) => defineStateMachine({ totals });

  it("needs a migration at any depth, but a changed value needs none", async () => {
    const test = testStateMachine(first);
    await assert.rejects(test.deploy(withTotals({ billed: 0, days: {}, refunded: 0 })), REFUSED);
    await assert.rejects(test.deploy(withTotals({ billed: 0, days: { monday: 0 } })), REFUSED);
    await test.deploy(withTotals({ billed: 5, days: {}, optional: undefined }));
  });

  it("must be set by the migration", async () => {
    const next = withTotals({ billed: 0, days: {}, refunded: 0 });
    await assert.rejects(testStateMachine(first).deploy(next.version(2, () => {})), REFUSED);
    const migrated = next.version(2, ({ totals }) => ({ totals: { ...totals, refunded: 1 } }));
    await testStateMachine(first).deploy(migrated);
  });

  it("is not confused with a field that a command has deleted or replaced", async () => {
    const test = testStateMachine(first);
    await test.client.drop();
    const again = await test.deploy(first);
    await again.client.close();
    await again.deploy(withTotals({ billed: 0, days: {}, refunded: 0 }));
  });

  it("is not refused for a snapshot that lists only the top-level fields", () => {
    const fields = new NewFields({ totals: { billed: 0 }, count: 0 }, 1);
    const initialFields = { version: 1, names: ["totals"] };
    fields.findAdded({ totals: {} }, { initialFields }, false);
    assert.deepEqual(fields.added, ["count"]);
  });
});

describe("Temporal.Now", () => {
  const ZONE = "Asia/Tokyo";
  const machine = defineStateMachine({}).command("read", (_, { now }) => ({
    nowMs: now(),
    values: [
      Temporal.Now.instant(),
      Temporal.Now.zonedDateTimeISO(ZONE),
      Temporal.Now.plainDateTimeISO(ZONE),
      Temporal.Now.plainDateISO(ZONE),
      Temporal.Now.plainTimeISO(ZONE),
      Temporal.Now.zonedDateTimeISO(),
    ].map(String),
  }));

  it("returns the cluster's date in a handler", async () => {
    const { nowMs, values } = await testStateMachine(machine).client.read();
    const instant = Temporal.Instant.fromEpochMilliseconds(nowMs);
    const zoned = instant.toZonedDateTimeISO(ZONE);
    const local = instant.toZonedDateTimeISO(Temporal.Now.timeZoneId());
    const plain = [zoned.toPlainDateTime(), zoned.toPlainDate(), zoned.toPlainTime()];
    assert.deepEqual(values, [instant, zoned, ...plain, local].map(String));
  });

  it("is restored after a handler", async () => {
    let inHandler: unknown;
    const { instant } = Temporal.Now;
    const spy = defineStateMachine({}).command(
      "run",
      () => void (inHandler = Temporal.Now.instant),
    );
    await testStateMachine(spy).client.run();
    assert.notEqual(inHandler, instant);
    assert.equal(Temporal.Now.instant, instant);
  });

  it("does not fail an unrelated handler if its functions are read-only", async () => {
    const { instant } = Temporal.Now;
    const realDate = Date;
    const unrelated = defineStateMachine({}).command("run", () => 1);
    Object.defineProperty(Temporal.Now, "plainDateISO", { writable: false });
    try {
      assert.equal(await testStateMachine(unrelated).client.run(), 1);
    } finally {
      Object.defineProperty(Temporal.Now, "plainDateISO", { writable: true });
    }
    assert.equal(Temporal.Now.instant, instant);
    assert.equal(Date, realDate);
  });

  it("has values that the state refuses, instead of storing an empty object", async () => {
    const store = defineStateMachine({ at: null as unknown })
      .command("store", (state) => void (state.at = Temporal.Now.instant()));
    const test = testStateMachine(store);
    await assert.rejects(test.client.store(), { name: "HandlerError" });
    assert.equal(test.state.at, null);
  });
});

describe("node:crypto in a handler", () => {
  function resultOf(handler: () => unknown, format = 14): unknown {
    const definition = defineStateMachine({}).command("run", handler);
    const machine = definition.create() as unknown as TypedMachine;
    machine.useFormat(format);
    const stamp = { wallMs: 1, logTimeMs: 1, isAgreed: true, seed: "seed", version: 1 };
    const entry = machine.stamping.stamp(definition.encode.run(), stamp) as Uint8Array;
    return decodeResponse(machine.apply(entry, { index: 1, term: 1, logTimeMs: 1 }));
  }

  it("returns the values of the global crypto, for named and default imports", () => {
    const globalBytes = (size: number) => [...crypto.getRandomValues(new Uint8Array(size))];
    const expected = resultOf(() => [crypto.randomUUID(), globalBytes(4), globalBytes(65_536)[0]]);
    assert.deepEqual(
      resultOf(() => [randomUUID(), [...randomBytes(4)], randomBytes(70_000)[0]]),
      expected,
    );
    assert.deepEqual(
      resultOf(() => [
        nodeCrypto.randomUUID(),
        [...nodeCrypto.randomBytes(4)],
        nodeCrypto.randomBytes(70_000)[0],
      ]),
      expected,
    );
  });

  it("returns real values after the handler", () => {
    const seeded = resultOf(() => randomUUID());
    assert.equal(new Set([seeded, randomUUID(), randomUUID()]).size, 3);
  });

  it("leaves the random values of an entry of format 13 as they were", () => {
    resultOf(() => null);
    const afterUuid = resultOf(() => randomUUID() && Math.random(), 13);
    // Deno's module has always used the global crypto.
    const earlier = "Deno" in globalThis
      ? () => crypto.randomUUID() && Math.random()
      : () => Math.random();
    assert.equal(afterUuid, resultOf(earlier, 13));
  });
});
