export * from "../src/tools/testing/hard_state_contract.ts";
