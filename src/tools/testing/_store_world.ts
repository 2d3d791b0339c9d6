/**
 * The test environment and the test registration that the storage contract suites share.
 *
 * @module
 */
import { AssertionError } from "node:assert/strict";
import { describe, it } from "node:test";

/** The test environment for one store, such as a temporary directory. Each test gets a new one. */
export interface StoreWorld<Store> {
  /**
   * Opens the store of this environment. The first call returns an empty store. Later calls return
   * the data that the most recent store left.
   */
  open(): Promise<Store>;

  /**
   * Simulates a crash: opens a new store on the data that `store` would leave if its process were
   * killed now. The old store is not used again, and its pending calls do not have to complete.
   *
   * Do not close the old store here. Closing could flush data that the store should have written
   * earlier, which would hide the bug. Instead, you can copy its files as they are and open the
   * copy.
   */
  restart(store: Store): Promise<Store>;

  /** Runs the body of a test in this environment. By default, the body is called directly. */
  run?(body: () => Promise<void>): Promise<void>;

  /** Cleans up after the test, including any stores that a failed test left open. */
  dispose?(): Promise<void>;
}

interface ContractOptions<World> {
  readonly name: string;
  readonly createWorld: () => Promise<World>;
}

export type StoreTest<World> = readonly [name: string, body: (world: World) => Promise<void>];

/**
 * Maps a test title prefix to an explanation of why a node needs the tested behavior. The
 * explanation is added to failure messages.
 */
export type Reasons = Readonly<Record<string, string>>;

/** Registers `tests` with `node:test`. Each test gets its own environment. */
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

/** Appends `reason` to the message of an assertion error. Returns other errors unchanged. */
function explained(error: unknown, reason: readonly [string, string] | undefined): unknown {
  if (!(error instanceof AssertionError) || reason === undefined) return error;
  const message = `${error.message}\nWhy it matters: ${reason[1]}`;
  return Object.assign(new AssertionError({ message }), { cause: error });
}

/** Yields to the microtask queue `count` times, so that pending operations make progress. */
export async function passTurns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn += 1) await Promise.resolve();
}
