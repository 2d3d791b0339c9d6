/** Compares the final state of agenda_machine.ts with the attempts of its effects. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Attempt, default as machine } from "./agenda_machine.ts";

type State = Awaited<ReturnType<ReturnType<typeof machine.client>["all"]>>;

const byText = (a: string, b: string) => a.localeCompare(b);

export function readAttempts(path: string): Attempt[] {
  // A kill can truncate a line.
  const lines = readFileSync(path, "utf8").split("\n").filter((line) => line.endsWith("}"));
  return lines.map((line) => JSON.parse(line));
}

export function checkTimers(
  { started, cancelled, fired }: State,
  attempts: readonly Attempt[],
): void {
  // The sort is stable, so timers with the same due time stay in the order of their commands.
  const due = started.filter(({ name }) => !cancelled.has(name)).sort((a, b) => a.dueMs - b.dueMs);
  assert.deepEqual(fired.map(({ name }) => name), due.map(({ name }) => name));
  assert.deepEqual(fired.filter(({ atMs }, at) => atMs < due[at]!.dueMs), []);
  // An effect reads the real clock, and not the date of the cluster.
  const dueOf = new Map(due.map(({ name, dueMs }) => [`fired ${name}`, dueMs]));
  assert.deepEqual(attempts.filter(({ subject, atMs }) => atMs < (dueOf.get(subject) ?? 0)), []);
}

export function checkEffects({ requested, finished }: State, attempts: readonly Attempt[]): void {
  assert.deepEqual(attempts.filter(({ id, subject }) => requested.get(id) !== subject), []);
  const succeeded = new Set(attempts.filter(({ fails }) => !fails).map(({ id }) => id));
  assert.deepEqual([...requested].filter(([id]) => !succeeded.has(id)), []);
  assert.deepEqual([...finished].sort(byText), [...requested.keys()].sort(byText));
}
