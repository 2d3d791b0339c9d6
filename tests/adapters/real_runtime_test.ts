import { runtimeContract } from "../../src/tools/testing/runtime_contract.ts";
import { platformGaps } from "./platform_gaps.ts";
import { createRealHarness } from "./real_harness.ts";

runtimeContract({ name: "real", createHarness: createRealHarness, knownGaps: platformGaps() });
