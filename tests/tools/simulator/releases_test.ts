import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  InvalidRequestError,
  joinChunks,
  type StateMachine,
  type VersionedStateMachine,
} from "../../../mod.ts";
import {
  simulateStateMachine,
  StateMachineSimulationError,
} from "../../../src/tools/testing/mod.ts";
import { RELEASE_SEEDS, seedsOf, sliceOf } from "../../kit/slice.ts";
import { firstTill, through, till, trialOf } from "./release_trials.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

/** The second release, with some methods replaced by faulty ones. */
function second(mistake: (good: VersionedStateMachine) => object): () => StateMachine {
  return () => {
    const good = till(1, 2);
    return { ...good, ...mistake(good) };
  };
}

const mistakes: Record<string, [releases: (() => StateMachine)[], found: RegExp]> = {
  "a rule that is changed without a new version": [
    [
      firstTill,
      second((good) => ({
        apply: (command: Uint8Array, context: Parameters<typeof good.apply>[1]) =>
          good.apply(command, { ...context, version: 2 }),
      })),
    ],
    /\(createMachine\) diverged.*Version 1 is defined by earlierReleases\[0\]/,
  ],
  "a snapshot that the release before cannot read while the version is held": [
    [
      firstTill,
      second((good) => ({
        takeSnapshot: () => good.takeSnapshot({ version: 2 }),
        restoreSnapshot: (chunks: AsyncIterable<Uint8Array>) => readAnyForm(good, chunks),
      })),
    ],
    /\(earlierReleases\[0\]\) cannot read a snapshot of version 1, .*: No form 1/,
  ],
  "a new command that does not declare its version": [
    [() => firstTill({ isCareless: true }), second(() => ({ versionOf: undefined }))],
    /diverged at entry \d+, "\\"double\\""/,
  ],
  "an upgrade that throws": [
    [firstTill, second(() => ({ upgrade: () => assert.fail("no such field") }))],
    /upgrade threw \(createMachine\): no such field/,
  ],
  "an earlier release that throws, if mendsThrows is not set": [
    [() => firstTill({ throwsAt: 13 }), () => till(1, 2)],
    /apply failed on "13" \(earlierReleases\[0\]\): 13 is unlucky/,
  ],
};

async function readAnyForm(
  machine: VersionedStateMachine,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  const bytes = await joinChunks(chunks);
  const version = new TextDecoder().decode(bytes).includes("form2") ? 2 : 1;
  await machine.restoreSnapshot(
    (async function* () {
      yield bytes;
    })(),
    { version },
  );
}

describe("simulateStateMachine with earlier releases", () => {
  for (const seed of seedsOf(RELEASE_SEEDS)) {
    it(`upgrades the cluster through all releases in seed ${seed}`, async () => {
      const trial = trialOf(seed);
      const { rollouts = {} } = await simulateStateMachine(trial);
      const { straight_up: straight = 0, held_and_released: held = 0 } = rollouts;
      assert.equal(straight + held, trial.earlierReleases!.length);
    });
  }

  for (const [mistake, [releases, found]] of sliceOf(Object.entries(mistakes), { oneIn: 3 })) {
    it(`detects ${mistake}`, async () => {
      // Without faults there is no shrinking, which would take many runs. The seed decides which
      // check fails first, and so the message.
      const calm = { faults: [], nodeCount: 3, durationMs: 0, seed: 2, seeds: 30 };
      const error = await rejectionOf(
        simulateStateMachine({ ...through(...releases), ...calm }),
        StateMachineSimulationError,
      );
      assert.match(error.message, found);
    });
  }

  it("rejects an invalid sequence of releases", async () => {
    const good = through(() => till(1, 2));
    const wrong: [unknown, RegExp][] = [
      [[() => till(1, 3)], /leaves version 3 active: it supports versions 1 to 2.*oldest first/],
      [firstTill, /earlierReleases must be an array/],
      [[firstTill()], /earlierReleases\[0\] .* expected a function/],
      [[() => ({})], /earlierReleases\[0\]: apply is undefined/],
    ];
    for (const [earlierReleases, message] of wrong) {
      const run = simulateStateMachine({ ...good, ...{ earlierReleases } as object });
      await assert.rejects(run, { name: InvalidRequestError.name, message });
    }
    await assert.rejects(
      simulateStateMachine(through(firstTill, () => till(2, 2))),
      /separate release/,
    );
  });
});
