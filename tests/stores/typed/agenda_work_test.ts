/** Applies the entries of format 11 to one state machine: ids, failed work and the date. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine, type TimerOptions } from "../../../mod.ts";
import { FAILED_WORK_BYTES_MAX, FAILED_WORK_MAX } from "../../../src/base/limits.ts";
import {
  AGENDA_FORMAT,
  APPLICATION_FORMAT,
  FORMAT_MAX,
  TYPED_FORMAT,
} from "../../../src/base/types.ts";
import type {
  DateReset,
  SteerRequest,
  WorkItem,
} from "../../../src/core/state_machine/machine_agenda.ts";
import type { StampContext } from "../../../src/core/state_machine/machine_stamping.ts";
import { WorkControl } from "../../../src/stores/typed/leader/work_control.ts";
import { listWork } from "../../../src/stores/typed/leader/work_list.ts";
import { decodeResponse, encodeRequest } from "../../../src/stores/typed/messages.ts";
import { INTERNAL } from "../../../src/stores/typed/operations.ts";
import { Agenda } from "../../../src/stores/typed/state/agenda.ts";
import type { TypedMachine } from "../../../src/stores/typed/typed_machine.ts";

const [START_MS, HOUR_MS, YEAR_MS] = [1.8e12, 3.6e6, 365 * 8.64e7];

/** `ring` requests the effects in `charges`, and schedules itself with each option in `next`. */
const job = z.object({
  charges: z.array(z.string()).default([]),
  next: z.array(z.any()).default([]),
  depth: z.int().default(1),
});

const shop = defineStateMachine({ isBroken: false, log: [] as unknown[] })
  .effect("receipt", z.string(), () => {})
  .effect("charge", z.string(), (): number[] => assert.fail("No function may run"), {
    outcome: (state, outcome, { effects }) => {
      if (outcome.ok) outcome.result.push(0);
      if (state.isBroken) throw new Error("Broken outcome");
      state.log.push(outcome.ok && outcome.result);
      effects.receipt(outcome.input);
    },
  })
  .command("ring", job, (state, input, { schedule, effects }) => {
    if (state.isBroken) throw input.depth < 0 ? new TypeError("Secret") : new Error("Broken timer");
    state.log.push(input.charges);
    for (const customer of input.charges) effects.charge(customer);
    for (const options of input.depth > 0 ? input.next : []) {
      const depth = input.depth - 1;
      schedule.ring({ ...input, depth, next: depth > 0 ? input.next : [] }, options);
    }
  })
  .command("plan", z.tuple([z.any(), z.any()]), (_, [input, options], { schedule }) => {
    schedule.ring(input, options);
  })
  .command("break", z.boolean(), (state, isBroken) => void (state.isBroken = isBroken))
  .command("now", () => Date.now());

let entryCount = 0;

/** A leader without a log. Every entry gets a new seed. */
class Replica {
  readonly machine = shop.create() as unknown as TypedMachine;
  readonly work = this.machine.agenda.work;
  wallMs = START_MS;
  logTimeMs = 1;

  constructor(format = AGENDA_FORMAT) {
    this.machine.useFormat(format);
  }

  get log(): unknown[] {
    return (this.machine.state as { log: unknown[] }).log;
  }

  items(filter: Partial<WorkItem> = {}): WorkItem[] {
    return [...this.work.list()].filter((item) =>
      Object.entries(filter).every(([key, value]) => item[key as "id"] === value)
    );
  }

  ids(filter: Partial<WorkItem>): string[] {
    return this.items(filter).map(({ id }) => id);
  }

  pass(durationMs: number): void {
    this.wallMs += durationMs;
    this.logTimeMs += durationMs;
  }

  stamp(command: Uint8Array, context: Partial<StampContext> = {}): Uint8Array {
    const { wallMs, logTimeMs } = this;
    const stamp = { wallMs, logTimeMs, isAgreed: true, seed: `${++entryCount}`, version: 1 };
    return this.machine.stamping.stamp(command, { ...stamp, ...context }) as Uint8Array;
  }

  apply(entry: Uint8Array): Uint8Array {
    return this.machine.apply(entry, { index: entryCount, term: 1, logTimeMs: this.logTimeMs });
  }

  run(command: Uint8Array): unknown {
    return decodeResponse(this.apply(this.stamp(command)));
  }

  plan(input: z.input<typeof job>, options: TimerOptions = { afterMs: 0 }): void {
    this.run(shop.encode.plan([input, options]));
  }

  fire(count = 1): void {
    while (count-- > 0) this.apply(this.stamp(this.machine.agenda.timerCommand));
  }

  finish(id: string): void {
    this.apply(this.stamp(encodeRequest(INTERNAL, { id, ok: true, result: [1] })));
  }

  steer(action: SteerRequest["action"], target: Partial<SteerRequest>): unknown {
    return this.run(this.work.steerCommand({ action, requestId: `${entryCount}`, ...target }));
  }

  async restored(format = AGENDA_FORMAT): Promise<Replica> {
    const copy = Object.assign(new Replica(format), {
      wallMs: this.wallMs,
      logTimeMs: this.logTimeMs,
    });
    const chunks = Array.from(this.machine.takeSnapshot(), (chunk) => chunk.slice());
    await copy.machine.restoreSnapshot((async function* () {
      yield* chunks;
    })());
    assert.deepEqual(copy.items(), this.items());
    assert.deepEqual(copy.machine.stateHash(), this.machine.stateHash());
    return copy;
  }
}

describe("the id of an effect", () => {
  const chains = { "afterMs": { afterMs: 1_000 }, "at": { at: START_MS + 1 } };
  for (const format of [TYPED_FORMAT, AGENDA_FORMAT]) {
    for (const [kind, next] of Object.entries(chains)) {
      it(`survives a restore along a chain with ${kind} that began in format ${format}`, async () => {
        const first = new Replica(format);
        first.plan({ charges: ["ada", "ada", "bob"], next: [next], depth: 2 });
        const second = await first.restored();
        first.machine.useFormat(AGENDA_FORMAT);
        second.pass(HOUR_MS);
        const [original, repeated] = [first, second].map((replica) => {
          for (let round = 0; round < 3; round += 1) replica.pass(1_000), replica.fire();
          const charges = replica.ids({ name: "charge" });
          for (const id of charges) replica.finish(id);
          return [...charges, ...replica.ids({ name: "receipt" })];
        });
        assert.deepEqual(repeated, original);
        assert.equal(new Set(original).size, 18);
        assert.match(
          original![0]!,
          /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/,
        );
      });
    }
  }

  it("differs between equal commands, and between equal timers", () => {
    const replica = new Replica();
    const ring = shop.encode.ring({ charges: ["ada"], next: [{ afterMs: 0 }, { afterMs: 0 }] });
    for (const command of [ring, ring]) replica.run(command);
    replica.fire(4);
    assert.equal(new Set(replica.ids({ name: "charge" })).size, 6);
  });

  it("depends on the due date of its timer, but not on other requests of the handler", () => {
    const idsOf = (charges: string[], dates: number[]): string[] => {
      const replica = new Replica();
      const ring = shop.encode.ring({ charges, next: dates.map((at) => ({ at })) });
      replica.apply(replica.stamp(ring, { seed: "same" }));
      return replica.ids({});
    };
    assert.equal(idsOf(["ada", "bob"], [])[1], idsOf(["bob"], [])[0]);
    assert.equal(idsOf([], [1, 2])[1], idsOf([], [2])[0]);
    assert.notEqual(idsOf([], [1])[0], idsOf([], [2])[0]);
  });
});

describe("a timer that schedules itself in the past", () => {
  const firedIn = (format: number): unknown[] => {
    const replica = new Replica(format);
    replica.plan({ charges: ["loop"], next: [{ at: 5 }], depth: 9 }, { at: 5 });
    replica.plan({ charges: ["hold"] });
    replica.fire(3);
    return replica.log.flat();
  };

  it("lets the other timers fire", () => {
    assert.deepEqual(firedIn(AGENDA_FORMAT), ["loop", "hold", "loop"]);
  });

  it("stays first in the entries of format 10", () => {
    assert.deepEqual(firedIn(TYPED_FORMAT), ["loop", "loop", "loop"]);
  });
});

describe("failed work", () => {
  function broken(format?: number): Replica {
    const replica = new Replica(format);
    replica.run(shop.encode.break(true));
    return replica;
  }

  it("is kept with the message that a caller would get, but not in format 10", async (t) => {
    t.mock.method(console, "error", () => {});
    const [replica, older] = [broken(), broken(TYPED_FORMAT)];
    for (const one of [replica, older]) {
      one.plan({});
      one.plan({ depth: -1 });
      one.fire(2);
    }
    const [plain, masked] = (await replica.restored()).items({ state: "failed" });
    assert.deepEqual([plain!.error, plain!.attempts], ["Broken timer", 1]);
    assert.doesNotMatch(masked!.error!, /Secret/);
    assert.deepEqual(older.items(), []);
  });

  it("drops the oldest beyond the limit on entries", () => {
    const replica = broken();
    for (let key = 0; key <= FAILED_WORK_MAX; key += 1) replica.plan({}, { key: `${key}`, at: 0 });
    replica.fire(FAILED_WORK_MAX + 1);
    assert.deepEqual([replica.work.counts.failed, replica.items()[0]!.key], [FAILED_WORK_MAX, "1"]);
  });

  it("drops the oldest beyond the limit on bytes, also after a restore", async () => {
    const charges = ["€".repeat(FAILED_WORK_BYTES_MAX / 3 / 3 + 1)];
    const first = broken();
    for (const key of "abc") first.plan({ charges }, { key, at: 0 });
    first.fire(2);
    const second = await first.restored();
    second.fire();
    assert.deepEqual(second.items().map(({ key }) => key), ["b", "c"]);
  });

  it("keeps its id in a retry, and a repeated request retries nothing", async () => {
    const first = broken();
    first.plan({});
    const [id] = first.ids({});
    first.fire();
    const request = { id, requestId: "once" };
    assert.deepEqual(first.steer("retry", request), { changed: 1, skipped: 0 });
    assert.deepEqual(first.ids({ state: "pending" }), [id]);
    first.fire();
    const second = await first.restored();
    assert.deepEqual(second.steer("retry", request), { changed: 1, skipped: 0 });
    assert.deepEqual(second.ids({ state: "failed", attempts: 2 }), [id]);
  });

  it("never replaces a pending timer, and never fires one early", () => {
    const replica = broken();
    for (const key of "aab") replica.plan({}, { key, at: 0 }), replica.fire();
    replica.plan({}, { key: "b", afterMs: HOUR_MS });
    const [pending] = replica.items({ state: "pending" });
    assert.deepEqual(replica.steer("retry", { name: "ring" }), { changed: 1, skipped: 2 });
    assert.deepEqual(replica.steer("retry", { id: pending!.id }), { changed: 0, skipped: 1 });
    assert.deepEqual(replica.items({ id: pending!.id }), [pending]);
    assert.deepEqual(replica.items({ state: "failed" }).map(({ key }) => key), ["a", "b"]);
  });

  it("reruns only the handler of an outcome, with the original result", async () => {
    const first = new Replica();
    first.run(shop.encode.ring({ charges: ["ada"] }));
    first.run(shop.encode.break(true));
    const [id] = first.ids({}) as [string];
    first.finish(id);
    first.run(shop.encode.break(false));
    first.steer("retry", { name: "charge" });
    const second = await first.restored();
    const { signal } = new AbortController();
    second.run(await second.machine.agenda.runEffect({ id, attempt: 1, signal }, 1));
    assert.deepEqual([second.log, second.ids({ name: "charge" })], [[["ada"], [1, 0]], []]);
  });

  it("is cancelled like pending work, without a handler", () => {
    const replica = new Replica();
    replica.run(shop.encode.ring({ charges: ["ada", "bob"], next: [{ at: 0 }, { at: 8e15 }] }));
    replica.run(shop.encode.break(true));
    replica.fire();
    replica.run(shop.encode.break(false));
    const counts = [
      { name: "ring", isFailedOnly: true },
      { id: replica.ids({ name: "charge" })[0] },
      { name: "charge" },
      { name: "ring" },
      { name: "ring" },
    ].map((target) => Object(replica.steer("cancel", target)).changed);
    assert.deepEqual([counts, replica.items(), replica.log.length], [[1, 1, 1, 1, 0], [], 1]);
  });

  it("cannot be steered by a client's command", () => {
    const replica = new Replica();
    const { work } = replica;
    const steer = work.steerCommand({ action: "cancel", requestId: "", name: "ring" });
    for (const command of [steer, work.markCommand("id", 3), work.resetDateCommand]) {
      for (const bytes of [command, replica.stamp(command)]) {
        assert.ok("reason" in replica.stamp(bytes, { isFromClient: true }));
      }
    }
  });
});

describe("a reset of the date", () => {
  const dueDates = (replica: Replica) =>
    Object.fromEntries(replica.items().map(({ key, dueAtMs }) => [key, dueAtMs! - START_MS]));

  it("moves only the delays that began under the wrong date", async () => {
    const first = new Replica();
    first.plan({}, { key: "before", afterMs: 2 * YEAR_MS });
    first.wallMs += YEAR_MS;
    first.plan({}, { key: "delay", afterMs: 3 * HOUR_MS });
    first.plan({}, { key: "fixed", at: START_MS + 3 * YEAR_MS });
    first.pass(HOUR_MS);
    first.wallMs -= YEAR_MS;
    first.plan({}, { key: "frozen", afterMs: 5 });
    const second = await first.restored();
    const ids = second.ids({}).sort((a, b) => a.localeCompare(b));
    assert.deepEqual(second.run(second.work.resetDateCommand), {
      fromMs: START_MS + YEAR_MS,
      toMs: START_MS + HOUR_MS,
      movedTimers: 2,
      keptTimers: 1,
    });
    assert.equal((second.run(second.work.resetDateCommand) as DateReset).movedTimers, 0);
    assert.deepEqual(dueDates(second), {
      before: 2 * YEAR_MS,
      delay: 3 * HOUR_MS,
      fixed: 3 * YEAR_MS,
      frozen: HOUR_MS + 5,
    });
    assert.deepEqual(second.ids({}).sort((a, b) => a.localeCompare(b)), ids);
  });

  it("is not undone by the commands in flight, on any replica", async () => {
    const leader = new Replica();
    leader.wallMs += YEAR_MS;
    leader.plan({}, { afterMs: HOUR_MS });
    leader.wallMs -= YEAR_MS;
    const [before, reset, ...after] = [
      shop.encode.now(),
      leader.work.resetDateCommand,
      shop.encode.now(),
      leader.machine.agenda.timerCommand,
    ].map((command) => leader.stamp(command));
    for (const entry of [before!, reset!]) leader.apply(entry);
    for (const replica of [await leader.restored(), leader]) {
      assert.equal(decodeResponse(replica.apply(after[0]!)), START_MS);
      replica.apply(after[1]!);
      replica.pass(7);
      assert.deepEqual([replica.run(shop.encode.now()), replica.log], [START_MS + 7, []]);
    }
  });

  it("changes nothing if its entry is lost, and needs clocks that agree", () => {
    const replica = new Replica();
    replica.run(shop.encode.now());
    replica.wallMs -= YEAR_MS;
    replica.stamp(replica.work.resetDateCommand);
    assert.ok("reason" in replica.stamp(replica.work.resetDateCommand, { isAgreed: false }));
    assert.equal(replica.run(shop.encode.now()), START_MS);
  });
});

describe("format 12", () => {
  it("counts the failed work that is dropped after the upgrade", async () => {
    const replica = new Replica();
    replica.run(shop.encode.break(true));
    const fail = (count: number): void => {
      for (let at = 0; at < count; at += 1) replica.plan({ charges: ["x".repeat(2 ** 21)] });
      replica.fire(count);
    };
    fail(FAILED_WORK_BYTES_MAX / 2 ** 21);
    replica.machine.useFormat(APPLICATION_FORMAT);
    fail(2);
    replica.steer("cancel", { name: "ring" });
    assert.equal((await replica.restored(APPLICATION_FORMAT)).work.droppedCount, 2);
  });
});

describe("format 14", () => {
  it("keeps the failed work beyond the earlier limit on bytes, also in a snapshot", async () => {
    const replica = new Replica(13);
    replica.run(shop.encode.break(true));
    const charges = ["x".repeat(FAILED_WORK_BYTES_MAX / 3)];
    for (const key of "abcd") replica.plan({ charges }, { key, at: 0 });
    replica.fire(3);
    replica.machine.useFormat(FORMAT_MAX);
    replica.fire();
    const restored = await replica.restored(FORMAT_MAX);
    assert.deepEqual(restored.items().map(({ key }) => key), ["b", "c", "d"]);
  });

  it("retries each item of a long list once, in several entries", async () => {
    const replica = new Replica(FORMAT_MAX);
    const count = FAILED_WORK_MAX + 10;
    replica.run(shop.encode.break(true));
    for (let key = 0; key < count; key += 1) replica.plan({}, { key: `${key}`, at: 0 });
    replica.fire(count);
    // A pending timer with the same key makes the retry skip the first item.
    replica.plan({}, { key: "0", afterMs: YEAR_MS });
    let entries = 0;
    const propose = (command: Uint8Array): Promise<Uint8Array> => {
      entries += 1;
      const result = replica.apply(replica.stamp(command));
      // These items fail again before the next entry.
      replica.fire(5);
      return Promise.resolve(result);
    };
    const control = new WorkControl({ propose } as never, replica.machine.agenda, null as never);
    const call = { action: "retry_work", name: "ring", requestId: "1" };
    assert.deepEqual(await control.steer("retry", call), { changed: count - 1, skipped: 1 });
    assert.equal(entries, 2);
    const attempts = replica.items({ state: "failed" }).map(({ attempts }) => attempts);
    assert.deepEqual(attempts, [1, ...Array(10).fill(2)]);
  });
});

describe("the list of one name", () => {
  it("reads each item a fixed number of times for all its pages, while other work changes", async () => {
    const readsPerItem = async (count: number): Promise<number> => {
      const replica = new Replica();
      replica.plan({ charges: Array(count).fill("ada") });
      replica.fire();
      let reads = 0;
      const effects = { withProgress: (item: WorkItem) => item };
      const leader = { readBarrier: () => Promise.resolve() } as never;
      const control = new WorkControl(leader, replica.machine.agenda, effects as never);
      const iterator = Object.getPrototypeOf(new Map().values());
      const { next } = iterator;
      const ids: string[] = [];
      while (ids.length < count) {
        replica.plan({}, { afterMs: HOUR_MS, key: "other" });
        iterator.next = function () {
          reads += 1;
          return next.call(this);
        };
        const call = { action: "list_work", name: "charge", skip: ids.length, limit: 10 };
        const page = await listWork(leader, control, call).finally(() => iterator.next = next);
        assert.equal(page.total, count);
        ids.push(...page.items.map(({ id }) => id));
      }
      assert.deepEqual(ids, replica.ids({ name: "charge" }));
      return reads / count;
    };
    const [small, large] = [await readsPerItem(50), await readsPerItem(200)];
    assert.ok(large <= small, `the reads per item grew from ${small} to ${large}`);
  });

  it("shows each change of an item with that name", () => {
    const agenda = new Agenda();
    const request = { name: "a", input: "1", timeMs: 1 };
    const timer = { ...request, key: "k", deadlineMs: 2 };
    const effect = { ...request, id: "e", seed: "s" };
    const work = { item: effect, failedAtMs: 3, error: "Broken" };
    const changes = [
      () => agenda.commit({ timers: new Map([["k", timer]]) }, null),
      () => agenda.commit({ effects: new Map([["e", effect]]) }, null),
      () => agenda.setMarks(effect, 1, null),
      () => agenda.commit({ failed: new Map([["e", work]]) }, null),
      () => agenda.commit({ effects: new Map([["e", null]]) }, null),
      () => agenda.commit({ failed: new Map([["e", null]]) }, null),
      () => agenda.commit({ timers: new Map([["k", { ...timer, name: "b" }]]) }, null),
      () => agenda.commit({ timers: new Map([["k", timer]]) }, null),
      () => agenda.restore([]),
    ];
    for (const change of changes) {
      change();
      const timers = [...agenda.timers.values()].filter(({ name }) => name === "a");
      const expected = [...agenda.failed.values(), ...agenda.effects.values(), ...timers];
      assert.deepEqual(agenda.entriesNamed("a"), expected, `${change}`);
    }
  });
});

describe("the pause after a restore", () => {
  for (const format of [9, AGENDA_FORMAT, FORMAT_MAX]) {
    it(`is stored in a snapshot of format ${format}`, async () => {
      const replica = new Replica(format);
      assert.equal(replica.work.pauseAfterRestore(), true);
      const restored = await replica.restored(format);
      assert.deepEqual(restored.work.pause, { isAll: true, names: [] });
      for (const { machine } of [replica, restored]) machine.useFormat(FORMAT_MAX);
      assert.deepEqual(restored.machine.stateHash(), replica.machine.stateHash());
    });
  }

  it("does not apply to a state machine without effects", () => {
    const { work } = (defineStateMachine({}).create() as unknown as TypedMachine).agenda;
    assert.deepEqual([work.pauseAfterRestore(), work.pause.isAll], [false, false]);
  });
});
