/**
 * The part of exhaustive tests that the gate tries. What takes minutes as a whole runs there as a
 * slice, another one with each commit; `npm run test:all` runs the whole, as does whoever runs a
 * test by hand. TEST_SLICE has the number of the slice: the gate prints it, `--slice` repeats it.
 *
 * @module
 */
import process from "node:process";

const given = process.env["TEST_SLICE"];

/** The number of the slice, from 0; null where everything is tried. */
const SLICE: number | null = given === undefined ? null : Number(given);

/** What all chance in tests comes from. */
export const SEED: number = (SLICE ?? 0) + 1;

/**
 * Those of the cases that are tried here: in a slice one in `oneIn`, and at least one. With a prime
 * number slices come by all cases in as many commits, also where only every tenth is tested.
 *
 * @example
 * ```ts ignore
 * for (const shape of sliceOf(shapes, { oneIn: 7 })) it(shape.name, () => tryAll(shape));
 * ```
 */
export function sliceOf<Case>(
  cases: readonly Case[],
  { oneIn }: { readonly oneIn: number },
): Case[] {
  if (SLICE === null || cases.length === 0) return [...cases];
  const parts = Math.min(oneIn, cases.length);
  return cases.filter((_, at) => at % parts === SLICE % parts);
}

/**
 * The whole numbers from 1 on, or one in `oneIn` of them: for a test that crashes each call in turn
 * until there are no more.
 */
export function* numbersOf({ oneIn }: { readonly oneIn: number }): Generator<number, never> {
  const [first, step] = SLICE === null ? [1, 1] : [1 + SLICE % oneIn, oneIn];
  for (let number = first;; number += step) yield number;
}

/** How many random runs are the whole, and how many a slice. */
export interface Runs {
  readonly whole: number;
  readonly slice: number;
}

/** The runs of bare cores, each of some hundredths of a second. */
export const CORE_SEEDS: Runs = { whole: 10_000, slice: 200 };

/** Those with a witness, which take about as long. */
export const WITNESS_CORE_SEEDS: Runs = { whole: 2_000, slice: 30 };

/** The runs of whole clusters. */
export const CLUSTER_SEEDS: Runs = { whole: 2_000, slice: 30 };

/** Those that have a witness. */
export const WITNESS_SEEDS: Runs = { whole: 200, slice: 3 };

/** How much virtual time each of those takes. */
export const CLUSTER_MS = 20_000;

/** The rolling deployments, each of a second or two. */
export const DEPLOYMENT_SEEDS: Runs = { whole: 200, slice: 1 };

/** The seeds of the disaster simulation. */
export const DISASTER_SEEDS: Runs = { whole: 200, slice: 3 };

/** Those that do not wait, which take half as long. */
export const HASTY_SEEDS: Runs = { whole: 50, slice: 1 };

/** The runs of clusters that go through releases of a state machine, each of some tenths. */
export const RELEASE_SEEDS: Runs = { whole: 126, slice: 3 };

/** The runs of clusters whose incidents are saved and run again, each of a second or two. */
export const INCIDENT_SEEDS: Runs = { whole: 100, slice: 1 };

/** The inputs that each decoder gets. */
export const DECODER_INPUTS: Runs = { whole: 4_000, slice: 100 };

/** Seeds: 1 to `whole`, or as many as a slice has, which are no other slice's. */
export function seedsOf({ whole, slice }: Runs): number[] {
  const first = SLICE === null ? 1 : SLICE * slice + 1;
  return Array.from({ length: SLICE === null ? whole : slice }, (_, i) => first + i);
}

/** The settings of a property: how many values are tried, and the seed that they come from. */
export function valuesOf(runs: Runs): { readonly numRuns: number; readonly seed: number } {
  return { numRuns: SLICE === null ? runs.whole : runs.slice, seed: SEED };
}
