/**
 * A state machine for `raft start --state-machine` that records its timers and effects. Each
 * attempt of an effect appends an `Attempt` to the file in ATTEMPTS_PATH.
 *
 * @module
 */
import { appendFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { defineStateMachine } from "raft";
import { z } from "zod";

export interface Attempt {
  readonly id: string;
  readonly subject: string;
  readonly atMs: number;
  readonly fails: boolean;
}

const job = z.object({
  name: z.string(),
  afterMs: z.int(),
  cancels: z.string().default("none"),
  throws: z.boolean().default(false),
});

export default defineStateMachine({
  /** Increases with every change. */
  revision: 0,
  started: [] as { name: string; dueMs: number }[],
  cancelled: new Set<string>(),
  fired: [] as { name: string; atMs: number }[],
  /** The subject of each requested effect, by id. */
  requested: new Map<string, string>(),
  finished: [] as string[],
})
  .effect("notify", z.string(), async (subject, { id, attempt }) => {
    const fails = attempt === 1 && subject.endsWith("3");
    const record: Attempt = { id, subject, atMs: Date.now(), fails };
    appendFileSync(process.env["ATTEMPTS_PATH"]!, `\n${JSON.stringify(record)}`);
    // Lets kills interrupt effects.
    await sleep(20);
    if (fails) throw new Error("The first attempt fails");
  }, {
    backoffMs: 50,
    outcome: (state, { id }) => {
      state.revision += 1;
      state.finished.push(id);
    },
  })
  .command("fire", z.string(), (state, name, { effects }) => {
    state.revision += 1;
    state.fired.push({ name, atMs: Date.now() });
    state.requested.set(effects.notify(`fired ${name}`), `fired ${name}`);
  })
  .command("start", job, (state, { name, afterMs, cancels, throws }, context) => {
    state.revision += 1;
    state.started.push({ name, dueMs: Date.now() + afterMs });
    context.schedule.fire(name, { key: name, afterMs });
    if (context.cancel(cancels)) state.cancelled.add(cancels);
    state.requested.set(context.effects.notify(`started ${name}`), `started ${name}`);
    if (throws) throw new Error("Rolled back");
  })
  .query("revision", ({ revision }) => revision)
  .query(
    "isIdle",
    ({ started, cancelled, fired, requested, finished }) =>
      fired.length + cancelled.size >= started.length && finished.length >= requested.size,
  )
  .query("all", (state) => state);
