import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EVENTS_KEPT } from "../../../src/base/limits.ts";
import { Journal } from "../../../src/server/observability/journal.ts";
import { type LogFields, silentLogger } from "../../../src/base/logger.ts";
import { DriverClock } from "../../core/driver/driver_world.ts";

describe("the event journal", () => {
  it("records only the listed events, and passes every line to the logger with its event", async () => {
    const lines: unknown[] = [];
    const info = (message: string, fields?: LogFields): void => void lines.push([message, fields]);
    const journal = new Journal({ ...silentLogger, info }, new DriverClock());
    journal.info("Listens", { event: "listening" });
    journal.info("Leads", { event: "leader", term: 7 });
    assert.deepEqual(lines, [["Listens", { event: "listening" }], ["Leads", {
      event: "leader",
      term: 7,
    }]]);
    const [event, ...rest] = await journal.eventsSince(0);
    assert.deepEqual([event?.name, event?.message, event?.details], [
      "leader",
      "Leads",
      '{"term":7}',
    ]);
    assert.deepEqual(rest, []);
    assert.deepEqual(await journal.eventsSince(event!.number), []);
  });

  it("limits the number and size of events, and numbers them in order", async () => {
    const journal = new Journal(silentLogger, new DriverClock());
    for (let i = 1; i <= 3 * EVENTS_KEPT + 1; i += 1) {
      journal.recordEvent("n", "m".repeat(10_000), {
        i,
        text: "d".repeat(i % 2 === 0 ? 10 : 10_000),
      });
    }
    const events = await journal.eventsSince(0);
    assert.equal(events.length, EVENTS_KEPT);
    assert.equal(JSON.parse(events.at(-2)!.details).i, 3 * EVENTS_KEPT);
    assert.ok(events.every(({ number }, i) => i === 0 || number > events[i - 1]!.number));
    assert.ok(events.every(({ message, details }) => message.length + details.length < 10_000));
  });

  it("notifies a waiting reader at once, or returns nothing after the timeout", async () => {
    const clock = new DriverClock();
    const journal = new Journal(silentLogger, clock);
    const waiting = journal.eventsSince(0, 1_000);
    const inVain = journal.eventsSince(Infinity, 500);
    await clock.pass(500);
    assert.deepEqual(await inVain, []);
    journal.recordEvent("stopping", "Stops");
    assert.deepEqual((await waiting).map(({ name }) => name), ["stopping"]);
  });

  it("returns all events if the reader's cursor is ahead of the journal, as happens after a restart with the clock set back", async () => {
    const clock = new DriverClock();
    const journal = new Journal(silentLogger, clock);
    journal.recordEvent("leader", "Leads");
    const [event] = await journal.eventsSince(clock.wallMs() + 3_600_000, 1_000);
    assert.equal(event?.message, "Leads");
    assert.deepEqual(await journal.eventsSince(event!.number), []);
  });

  it("releases waiting readers when it is closed", async () => {
    const clock = new DriverClock();
    const journal = new Journal(silentLogger, clock);
    const waiting = journal.eventsSince(0, 10_000);
    journal.close();
    assert.deepEqual(await waiting, []);
  });
});
