/**
 * The test environment and the test registration that the storage contract suites share.
 *
 * @module
 */
import { AssertionError } from "node:assert/strict";
import { registerSuite, type TestRunnerOptions } from "./_test_runner.ts";

/** The test environment for one store, such as a temporary directory. Each test gets a new one. */
export interface StoreWorld<Store> {
  /**
   * Opens the store of this environment. The first call returns an empty store. Later calls return
   * the data that the most recent store left.
   */
  open(): Promise<Store>;

  /**
   * Simulates a crash: opens a new store on the data that `store` would leave if its process were
   * killed now, for example on a copy of its files. The old store is not used again, and its
   * pending calls do not have to complete.
   *
   * Do not close the old store. Closing could flush data that it should have written earlier, which
   * would hide the bug.
   */
  restart(store: Store): Promise<Store>;

  /** Runs the body of a test in this environment. By default, the body is called directly. */
  run?(body: () => Promise<void>): Promise<void>;

  /** Cleans up after the test, including any stores that a failed test left open. */
  dispose?(): Promise<void>;
}

interface ContractOptions<World> extends TestRunnerOptions {
  readonly name: string;
  readonly createWorld: () => Promise<World>;
}

export type StoreTest<World> = readonly [name: string, body: (world: World) => Promise<void>];

/** Maps a test title prefix to why a node needs that behavior. Failure messages include it. */
export type ReasonsByTestTitle = Readonly<Record<string, string>>;

export function registerTests<World extends Pick<StoreWorld<never>, "run" | "dispose">>(
  options: ContractOptions<World>,
  { tests, reasons }: {
    readonly tests: readonly StoreTest<World>[];
    readonly reasons: ReasonsByTestTitle;
  },
): void {
  const suite = tests.map(([name, body]) => ({
    name,
    async run(): Promise<void> {
      const world = await options.createWorld();
      try {
        await (world.run?.(() => body(world)) ?? body(world));
      } catch (error) {
        throw withExplanation(
          error,
          Object.entries(reasons).find(([start]) => name.startsWith(start)),
        );
      } finally {
        await world.dispose?.();
      }
    },
  }));
  registerSuite(options.name, suite, options);
}

function withExplanation(error: unknown, reason: readonly [string, string] | undefined): unknown {
  if (!(error instanceof AssertionError) || reason === undefined) return error;
  const message = `${error.message}\nWhy it matters: ${reason[1]}`;
  return Object.assign(new AssertionError({ message }), { cause: error });
}

/** Lets pending operations make progress. */
export async function runMicrotasks(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn += 1) await Promise.resolve();
}
