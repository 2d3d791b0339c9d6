export * from "../client.ts";
