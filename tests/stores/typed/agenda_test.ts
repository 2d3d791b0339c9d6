import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine, HandlerError, InvalidRequestError } from "../../../mod.ts";
import type { EffectContext, TimerOptions } from "../../../mod.ts";
import { Prng, testStateMachine } from "../../../src/tools/testing/mod.ts";

const step = z.object({ key: z.string(), afterMs: z.number().nullable() });

const alarms = defineStateMachine({ rung: [] as string[] })
  .command("ring", z.string().min(1), ({ rung }, key) => {
    rung.push(`${key}@${Date.now()}`);
    if (key === "broken") throw new Error("Broken");
  })
  .command("edit", z.object({ steps: z.array(step), fails: z.boolean() }), (_, input, context) => {
    const results = input.steps.map(({ key, afterMs }) =>
      afterMs === null ? context.cancel(key) : context.schedule.ring(key, { key, afterMs })
    );
    if (input.fails) throw new Error("Failed");
    return results;
  })
  .command("set", z.tuple([z.string(), z.any()]), (_, [key, options], { schedule }) => {
    schedule.ring(key, options as TimerOptions);
  });

describe("timers", () => {
  it("match a sorted list under replacements, cancellations, rollbacks and restarts", async () => {
    for (let seed = 1; seed <= 5; seed += 1) {
      const prng = new Prng(seed);
      const test = testStateMachine(alarms, { now: 0 });
      let pending = new Map<string, number>();
      const rung: string[] = [];
      for (let round = 0; round < 60; round += 1) {
        const next = new Map(pending);
        const steps = Array.from({ length: 4 }, () => ({
          key: `k${prng.range(1, 9)}`,
          afterMs: prng.pick([null, -10, 0, 10, 20, 30]),
        }));
        const expected = steps.map(({ key, afterMs }) => {
          const wasPending = next.delete(key);
          return afterMs === null ? wasPending : (next.set(key, test.now + afterMs), key);
        });
        const fails = prng.chance(0.3);
        const results = await test.client.edit({ steps, fails }).catch(() => null);
        assert.deepEqual(results, fails ? null : expected);
        if (!fails) pending = next;
        if (prng.chance(0.3)) await test.restart();
        const startMs = test.now;
        await test.advance(prng.pick([0, 9, 10]));
        for (const [key, dueMs] of [...pending].sort((a, b) => a[1] - b[1])) {
          if (dueMs <= test.now && pending.delete(key)) {
            rung.push(`${key}@${Math.max(dueMs, startMs)}`);
          }
        }
        assert.deepEqual(test.state.rung, rung, `seed ${seed}`);
      }
    }
  });

  it("can repeat under one key, and accept a date", async () => {
    const daily = alarms.command("tick", ({ rung }, { schedule }) => {
      rung.push(new Date().toISOString().slice(0, 10));
      schedule.tick({ key: "tick", at: new Date(Date.now() + 86_400_000) });
    });
    const test = testStateMachine(daily);
    await test.client.tick();
    await test.advance(365 * 86_400_000);
    assert.deepEqual([test.state.rung.length, test.state.rung.at(-1)], [366, "2027-01-01"]);
  });

  it("fail the scheduling command if the input or an option is invalid", async () => {
    const test = testStateMachine(alarms);
    const wrong = [undefined, {}, { after: 1 }, { afterMs: NaN }, { afterMs: 1, at: 1 }];
    for (const options of [...wrong, { at: "2030" }, { at: Infinity }, { at: 1, key: 5 }]) {
      await assert.rejects(test.client.set(["a", options]), HandlerError);
    }
    await assert.rejects(test.client.set(["", { at: 1 }]), HandlerError);
    alarms.command("mistyped", (_, { schedule }) => {
      // @ts-expect-error The input has the wrong type.
      schedule.ring(1, { at: 1 });
      // @ts-expect-error The command does not exist.
      schedule.rung("a", { at: 1 });
    });
  });

  it("do not fire again, and do not block other timers, if their command throws", async () => {
    const test = testStateMachine(alarms, { now: 0 });
    await test.client.set(["broken", { at: 1 }]);
    await test.client.set(["next", { at: 2 }]);
    await assert.rejects(test.advance(10), HandlerError);
    await test.advance(10);
    assert.deepEqual(test.state.rung, ["next@2"]);
  });

  it("fire even if their input no longer passes a rule of the schema", async () => {
    const future = z.number().refine((timeMs) => timeMs > Date.now());
    const test = testStateMachine(
      alarms.command("end", future, ({ rung }) => rung.push("end"))
        .command("begin", (_, { schedule }) => schedule.end(Date.now() + 5, { afterMs: 5 })),
    );
    await test.client.begin();
    await test.advance(5);
    assert.deepEqual(test.state.rung, ["end"]);
  });
});

const mail = z.object({ to: z.string(), token: z.string().default(() => crypto.randomUUID()) });

function mailer(
  run: (input: z.output<typeof mail>, context: EffectContext) => unknown,
  policy = {},
) {
  const definition = defineStateMachine({ outcomes: [] as unknown[] })
    .effect("mail", mail, (): unknown => assert.fail("A test ran the real effect"), {
      ...policy,
      outcome: ({ outcomes }, one) => outcomes.push(one.ok ? one.result : one.error.code),
    })
    .effect("other", z.null(), () => 1, { outcome: ({ outcomes }) => outcomes.push("other") })
    .command("mail", z.string(), (_, to, { effects }) => {
      effects.other(null);
      const id = effects.mail({ to });
      if (to === "") throw new Error("No address");
      return id;
    });
  return testStateMachine(definition, { now: 0, effects: { mail: run } });
}

describe("effects", () => {
  it("keep their id and input across retries and restarts, and report one outcome", async () => {
    const calls: [string, string, number][] = [];
    const test = mailer(({ token }, { id }) => {
      if (calls.push([id, token, test.now]) < 5) throw new Error("Down");
      return new Date(7);
    });
    await assert.rejects(test.client.mail(""), HandlerError);
    const id = await test.client.mail("a", { idempotencyKey: "one" });
    assert.equal(await test.client.mail("a", { idempotencyKey: "one" }), id);
    for (let round = 0; round < 3; round += 1) {
      await test.advance(2_000);
      await test.restart();
    }
    assert.deepEqual(calls, [0, 500, 1_500, 2_000, 2_500].map((ms) => [id, calls[0]![1], ms]));
    assert.deepEqual(test.state.outcomes, [new Date(7)]);
  });

  it("report a failure after the last attempt, a permanent error or an unusable result", async () => {
    const calls: string[] = [];
    const test = mailer(({ to }) => {
      calls.push(to);
      if (to === "url") return new URL("https://example.com");
      throw to === "odd" ? Object.create(null) : { code: to, permanent: to === "declined" };
    }, { attempts: 2, concurrency: 1 });
    for (const to of ["down", "declined", "url", "odd"]) await test.client.mail(to);
    await test.advance(600_000);
    assert.deepEqual(calls, ["down", "declined", "url", "odd", "down", "odd"]);
    assert.deepEqual(test.state.outcomes, ["declined", "invalid_result", "down", null]);
  });

  it("wait for a free slot, and are aborted at their timeout", async () => {
    const signals: AbortSignal[] = [];
    const test = mailer(
      (_, { signal }) => signals.push(signal) <= 2 ? new Promise(() => {}) : test.now,
      { attempts: 1, concurrency: 2, timeoutMs: 100 },
    );
    for (const to of "abc") await test.client.mail(to);
    await test.advance(1_000);
    assert.deepEqual(signals.map(({ aborted }) => aborted), [true, true, false]);
    assert.deepEqual(test.state.outcomes, ["timeout", "timeout", 100]);
  });

  it("ignore the value that an outcome handler returns", async () => {
    const definition = alarms
      .effect("send", z.null(), () => {}, { outcome: ({ rung }) => rung.push("sent") && Symbol() })
      .command("send", (_, { effects }) => effects.send(null));
    const test = testStateMachine(definition, { effects: { send: () => 1 } });
    await test.client.send();
    await test.advance(0);
    assert.deepEqual(test.state.rung, ["sent"]);
  });

  it("reject invalid options", () => {
    const outcome = async () => await 1;
    assert.throws(() => alarms.effect("a", z.null(), () => {}, { outcome }), InvalidRequestError);
    const wrong = [{ attempts: 0 }, { concurrency: Infinity }, { timeoutMs: 2 ** 31 }, {
      retry: 1,
    }];
    for (const policy of wrong) assert.throws(() => mailer(() => 1, policy), InvalidRequestError);
  });
});

describe("version() of a state machine definition", () => {
  it("changes the state type, and keeps operations and pending timers", async () => {
    const second = alarms
      .version(2, (old, { schedule }) => {
        schedule.ring("new", { afterMs: 3 });
        return { old, rung: old.rung, count: 0 };
      })
      .command("ring", z.string().min(2), (state) => ++state.count)
      .version(3, (state) => ({ ...state, count: state.count + 10 }));
    const before = testStateMachine(alarms, { now: 0 });
    for (const key of ["a", "ab"]) await before.client.set([key, { at: 5 }]);
    const test = await before.deploy(second);
    await test.restart();
    await test.client.set(["abc", { at: 5 }]);
    await test.advance(5);
    const count: number = test.state.count;
    assert.equal(count, 13);
    assert.deepEqual([test.state.rung, test.state.old], [["a@5"], { rung: ["a@5"] }]);
  });

  it("leaves a timer pending instead of running its old handler on a migrated state", async () => {
    const migrations = [
      () => ({ rung: ["x"] }),
      (state: { rung: string[] }) => Object.assign(state, { rung: ["x"] }),
    ];
    for (const migrate of migrations) {
      const second = alarms.version(2, migrate).command("ring", z.int(), () => {});
      const test = testStateMachine(alarms, { now: 0 });
      for (const at of [6, 5]) await test.client.set([`t${at}`, { at }]);
      await test.deploy(second);
      for (const _ of [5, 6]) {
        await test.restart();
        await assert.rejects(test.advance(10), HandlerError);
      }
      await test.advance(1e9);
      await test.deploy(
        second.version(3).command("ring", z.any(), ({ rung }, key) => rung.push(key)),
      );
      await test.advance(0);
      assert.deepEqual(test.state.rung, ["x", "t5", "t6"]);
    }
  });

  it("validates the request of a new handler with the new schema only", async () => {
    const test = testStateMachine(
      alarms.version(2).command("ring", z.string().min(2), () => {})
        .command("short", (_, { schedule }) => schedule.ring("a", { at: 1 })),
    );
    await assert.rejects(test.client.short(), HandlerError);
    await test.client.set(["a", { at: 1 }]);
  });

  it("rejects a skipped version number, and a migration that does not return a state", () => {
    assert.throws(() => alarms.version(3), InvalidRequestError);
    assert.throws(() => testStateMachine(alarms.version(2, ({ rung }) => rung.reverse())));
    // @ts-expect-error A number is not a state.
    assert.throws(() => testStateMachine(alarms.version(2, ({ rung }) => rung.push(""))));
  });
});
