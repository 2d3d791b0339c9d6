export * from "../src/tools/testing/snapshot_contract.ts";
