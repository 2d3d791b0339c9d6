import { describe, it } from "node:test";
import { REVOCATION_SEEDS, seedsOf } from "../../../kit/slice.ts";
import { runRevocation } from "./revocation_run.ts";

describe("a revocation beside a lagging member in the simulator", () => {
  for (const seed of seedsOf(REVOCATION_SEEDS)) {
    it(`locks the client out with seed ${seed}`, () => runRevocation(seed));
  }
});
