export * from "../src/tools/testing/runtime_contract.ts";
