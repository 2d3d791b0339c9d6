export * from "../src/tools/testing/mod.ts";
