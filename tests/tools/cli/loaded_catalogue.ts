/** All commands, loaded in advance: a dynamic import takes real time, which no simulation awaits. */
import { catalogue } from "../../../src/tools/cli/catalogue.ts";
import type { Catalogue } from "../../../src/tools/cli/command.ts";

export const loadedCatalogue: Catalogue = await Promise.all(catalogue.map(async (entry) => {
  const command = await entry.load();
  return { ...entry, load: () => Promise.resolve(command) };
}));
