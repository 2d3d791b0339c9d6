export * from "../src/tools/testing/log_contract.ts";
