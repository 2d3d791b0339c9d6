import { describe, it } from "node:test";
import { HASH_ENTRY_SEEDS, seedsOf } from "../../kit/slice.ts";
import { runHashEntries } from "./hash_entry_run.ts";

describe("edited and nondeterministic handlers in the simulator", () => {
  for (const seed of seedsOf(HASH_ENTRY_SEEDS)) {
    it(`change no result that has left the cluster with seed ${seed}`, () => runHashEntries(seed));
  }
});
