export * from "../src/tools/testing/state_machine_contract.ts";
