import { describe, it } from "node:test";
import { PRIORITY_SEEDS, seedsOf } from "../../../kit/slice.ts";
import { runPriorities } from "./priority_run.ts";

describe("leader priorities in the simulator", () => {
  for (const seed of seedsOf(PRIORITY_SEEDS)) {
    it(`settle on a preferred leader and fail no transaction, with seed ${seed}`, () =>
      runPriorities(seed));
  }
});
