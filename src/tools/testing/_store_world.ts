/**
 * The world that the contract suites of the stores share: a place for one store, fresh for each
 * test.
 *
 * @module
 */
import { AssertionError } from "node:assert/strict";
import { describe, it } from "node:test";

/** A place for one store. */
export interface StoreWorld<Store> {
  /** Opens the store that is here: an empty one at first, then what the latest one left. */
  open(): Promise<Store>;

  /**
   * Opens what the store would leave if its process were killed now; the old one is not used any
   * more. Calls may be under way in it, which need never end.
   *
   * Do not close the old one for that, as it may write then what it should have written before.
   * Copy its files as they are, say, and open the copy.
   */
  restart(store: Store): Promise<Store>;

  /** Runs a test in this world; it is just called unless given. */
  run?(body: () => Promise<void>): Promise<void>;

  /** Cleans up, if there is something; also what tests that failed have left open. */
  dispose?(): Promise<void>;
}

/** The options of a suite. */
interface ContractOptions<World> {
  readonly name: string;
  readonly createWorld: () => Promise<World>;
}

/** A test, by its name. */
export type StoreTest<World> = readonly [name: string, body: (world: World) => Promise<void>];

/** Why a node needs what tests ask for whose names begin so. */
export type Reasons = Readonly<Record<string, string>>;

/** Registers `tests` with `node:test`, each with a world of its own. */
export function registerTests<World extends Pick<StoreWorld<never>, "run" | "dispose">>(
  { name, createWorld }: ContractOptions<World>,
  { tests, reasons }: { readonly tests: readonly StoreTest<World>[]; readonly reasons: Reasons },
): void {
  describe(name, () => {
    for (const [test, body] of tests) {
      it(test, async () => {
        const world = await createWorld();
        try {
          await (world.run?.(() => body(world)) ?? body(world));
        } catch (error) {
          throw explained(error, Object.entries(reasons).find(([start]) => test.startsWith(start)));
        } finally {
          await world.dispose?.();
        }
      });
    }
  });
}

/** The error of a test, with the reason for the test where that is what failed. */
function explained(error: unknown, reason: readonly [string, string] | undefined): unknown {
  if (!(error instanceof AssertionError) || reason === undefined) return error;
  const message = `${error.message}\nWhy it matters: ${reason[1]}`;
  return Object.assign(new AssertionError({ message }), { cause: error });
}

/** Lets so many turns of the microtasks pass: what is under way gets further. */
export async function passTurns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn += 1) await Promise.resolve();
}
