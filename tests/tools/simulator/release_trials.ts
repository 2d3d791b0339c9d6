/** Releases of a sample state machine, and upgrade paths for simulated clusters. */
import { joinChunks } from "../../../src/core/state_machine/machine_snapshot.ts";
import type { StateMachine } from "../../../src/core/state_machine/state_machine.ts";
import type { VersionedStateMachine } from "../../../src/core/state_machine/versioned_state_machine.ts";
import type { Prng, StateMachineSimulationOptions } from "../../../src/tools/testing/mod.ts";

const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

/** The version that introduced each non-numeric command. */
const SINCE: Readonly<Record<string, number>> = { double: 2, halve: 3 };

/** How a release differs from a correct one. */
interface Quirks {
  /** If true, unknown commands are ignored instead of rejected. */
  readonly isCareless?: boolean;
  /** `apply` throws for this amount, after it has changed part of the state. */
  readonly throwsAt?: number;
}

/**
 * A cash register that sums amounts. Each version has its own amount limit and snapshot format. The
 * state records the index of each upgrade.
 */
export function till(oldest: number, newest: number, quirks: Quirks = {}): VersionedStateMachine {
  let state = { total: 0, count: 0, upgrades: [] as number[] };
  const versionOf = (command: Uint8Array): number => {
    const since = SINCE[String(decode(command))] ?? 1;
    return since <= newest ? since : 1;
  };
  const isKnown = (command: Uint8Array) =>
    typeof decode(command) === "number" || versionOf(command) > 1;
  return {
    machineVersions: { oldest, newest },
    versionOf,
    refusal: (command) => quirks.isCareless || isKnown(command) ? null : "No such command",
    upgrade: ({ index }) => void state.upgrades.push(index),
    apply(command, { version }) {
      const asked = decode(command);
      state.count += 1;
      if (asked === quirks.throwsAt) throw new TypeError(`${asked} is unlucky`);
      if (typeof asked === "number") state.total += Math.min(asked, 100 - 20 * version);
      else if (isKnown(command)) {
        state.total = asked === "halve" ? state.total >> 1 : state.total * 2;
      }
      state.total %= 1_000_003;
      return encode(state.total);
    },
    query: () => encode(state),
    takeSnapshot: ({ version }) => [encode({ [`form${version}`]: state })].values(),
    async restoreSnapshot(chunks, { version }) {
      const read = decode(await joinChunks(chunks)) as Record<string, typeof state>;
      if (read[`form${version}`] === undefined) throw new Error(`No form ${version}`);
      state = read[`form${version}`]!;
    },
  };
}

/** The first release, which declares no versions. */
export function firstTill(quirks: Quirks = {}): StateMachine {
  const machine = till(1, 1, quirks);
  const versioned = { version: 1 };
  return {
    refusal: (command) => machine.refusal!(command, versioned),
    apply: (command, context) => machine.apply(command, { ...context, ...versioned }),
    query: (query, context) => machine.query(query, { ...context, ...versioned }),
    takeSnapshot: () => machine.takeSnapshot(versioned),
    restoreSnapshot: (chunks) => machine.restoreSnapshot(chunks, versioned),
  };
}

/** Simulation options that upgrade a cluster through these releases. */
export function through(...releases: (() => StateMachine)[]): StateMachineSimulationOptions {
  const createMachine = releases.pop()!;
  const { newest = 1 } = (createMachine() as Partial<VersionedStateMachine>).machineVersions ?? {};
  const words = Object.keys(SINCE).filter((word) => SINCE[word]! <= newest);
  const createCommand = (prng: Prng) =>
    encode(words.length > 0 && prng.chance(0.25) ? prng.pick(words) : prng.range(1, 99));
  return { earlierReleases: releases, createMachine, createCommand, queries: [encode("all")] };
}

const careless = { isCareless: true };
const unlucky = { throwsAt: 13 };

/** Seeds cycle through these. */
const TRIALS: readonly StateMachineSimulationOptions[] = [
  through(() => firstTill(careless), () => till(1, 2)),
  through(() => firstTill(), () => till(1, 2), () => till(2, 2)),
  // This upgrade skips a version.
  through(() => till(1, 1, careless), () => till(1, 3)),
  through(() => till(1, 2, careless), () => till(2, 3)),
  // In the first of these two, all nodes get stuck. In the second, only upgraded nodes do.
  { ...through(() => firstTill(unlucky), () => till(1, 2)), mendsThrows: true },
  {
    ...through(() => till(1, 1), () => till(1, 2, unlucky), () => till(1, 2)),
    mendsThrows: true,
  },
  through(() => till(2, 2), () => till(2, 3), () => till(3, 3)),
];

export function trialOf(seed: number): StateMachineSimulationOptions {
  return { ...TRIALS[seed % TRIALS.length]!, seed, seeds: 1, clientCount: 2 };
}
