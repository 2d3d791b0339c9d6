import type { Configuration } from "../../src/base/types.ts";

/** A configuration of format 1 that has these voters and no other members. */
export function configurationWith(voters: Configuration["voters"]): Configuration {
  return { voters, votersOld: [], learners: [], promotions: [], drained: [], format: 1 };
}
