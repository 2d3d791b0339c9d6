/**
 * The log stores write hashes, so their algorithm must never change, and must be the same on every
 * runtime. The fixture has a hash entry after each kind of write.
 */
import assert from "node:assert/strict";
import nodeCrypto from "node:crypto";
import { cpSync, rmSync } from "node:fs";
import process from "node:process";
import { it } from "node:test";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { defineStateMachine, Raft } from "../../../mod.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";

function fixtureOf(format: number): string {
  return fileURLToPath(new URL(`../../testdata/formats/v${format}/typed`, import.meta.url));
}

const PRIMITIVES = [
  null,
  undefined,
  true,
  0,
  -0,
  -7,
  0.1,
  2 ** 53,
  NaN,
  -Infinity,
  -5n,
  "é😀\ud800",
];

const INITIAL = {
  list: [3, 1, 2] as unknown[],
  map: new Map<unknown, unknown>([["a", { count: 1 }]]),
  set: new Set<unknown>(["a"]),
  object: {} as Record<string, unknown>,
  stepCount: 0,
};

const STEPS: ((state: typeof INITIAL) => unknown)[] = [
  ({ list }) => list.sort((a, b) => Number(a) - Number(b)),
  ({ list }) => list.push(...PRIMITIVES, new Date(2e12), 10n ** 30n),
  ({ list }) => [list.splice(1, 2, "x"), list.reverse(), list.shift(), list.unshift(1), list.pop()],
  ({ list }) => list.length = 4,
  ({ map }) => PRIMITIVES.forEach((key, at) => map.set(key, [at, new Set([at])])),
  ({ map }) => [Object(map.get("a")).count += 1, map.delete(null)],
  ({ set }) => [PRIMITIVES.forEach((value) => set.add(value)), set.delete("a")],
  ({ object, map }) => Object.assign(object, { shared: map.get("a"), 2: new Map([[1, {}]]), b: 1 }),
  ({ object }) => [Object(object.shared).count += 1, delete object.b],
  ({ object }) => object.logged = [Date.now(), Math.random(), crypto.randomUUID()],
  (state) => state.list = [...state.list, { nested: [[]] }],
  ({ map, set }) => [map.clear(), set.clear()],
  // Format 15 adds the steps from here on.
  ({ map, set }) => map.getOrInsert("union", set.add(1).union(new Set([2]))),
  ({ object }) => object.drawn = [nodeCrypto.randomInt(2 ** 47 + 1), nodeCrypto.randomInt(-5, 5)],
  ({ object }) => object.year = new Intl.DateTimeFormat("en", { timeZone: "UTC" }).format(),
];

const STEP_COUNTS = [[14, 12], [15, STEPS.length]] as const;

function machineWith(increment: number) {
  return defineStateMachine(INITIAL)
    .effect("mail", z.string(), () => {})
    .command("expire", z.string(), () => {})
    .command("step", z.int(), (state, at) => {
      STEPS[at]!(state);
      state.stepCount += increment;
    })
    .command("plan", (_, { schedule, effects, cancel }) => {
      schedule.expire("kept", { at: 9e12 });
      cancel(schedule.expire("cancelled", { afterMs: 1_000 }));
      effects.mail("hello");
    })
    .command("reject", () => assert.fail("rejected"))
    .query("stepCount", ({ stepCount }) => stepCount);
}

async function withNode(
  dataPath: string,
  increment: number,
  body: (raft: Raft, client: ReturnType<ReturnType<typeof machineWith>["client"]>) => unknown,
): Promise<void> {
  const stateMachine = machineWith(increment);
  const raft = await Raft.start({
    nodeId: 1,
    dataPath,
    listen: "127.0.0.1:0",
    formation: { kind: "bootstrap" },
    stateMachine,
    segmentBytes: 65_536,
    blackBoxBytes: 0,
    pauseEffects: true,
    logger: silentLogger,
  });
  try {
    await raft.ready();
    await body(raft, stateMachine.client(raft));
  } finally {
    // A clean stop would replace the commands by a snapshot.
    await raft.stop({ handOver: false }).catch(() => {});
  }
}

if (process.env.TYPED_FIXTURE === "rewrite") {
  const fixture = fixtureOf(FORMAT_MAX);
  rmSync(fixture, { recursive: true, force: true });
  await withNode(fixture, 1, async (raft, client) => {
    await client.plan();
    await raft.triggerSnapshot();
    for (const at of STEPS.keys()) await client.step(at);
    await client.plan();
    await assert.rejects(client.reject());
  });
  for (const name of ["lock.1", "spare"]) {
    rmSync(`${fixture}/${name}`, { recursive: true, force: true });
  }
}

for (const [format, stepCount] of STEP_COUNTS) {
  it(`reproduces the stored write hashes of format ${format}`, async () => {
    using folder = temporaryFolder();
    cpSync(fixtureOf(format), folder.path, { recursive: true });
    await withNode(folder.path, 1, async (_, client) => {
      assert.equal(await client.stepCount(), stepCount);
    });
  });

  it(`refuses the log of format ${format} if a handler writes another value`, async () => {
    using folder = temporaryFolder();
    cpSync(fixtureOf(format), folder.path, { recursive: true });
    await assert.rejects(
      withNode(folder.path, 2, (_, client) => client.stepCount()),
      /produce another state/,
    );
  });
}
