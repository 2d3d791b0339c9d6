/** All commands, preloaded, because a simulation does not wait for a dynamic import. */
import { catalogue } from "../../../src/tools/cli/catalogue.ts";
// `raft export` loads this module on demand.
import "../../../src/tools/cli/commands/import/export_snapshot.ts";
import type { Catalogue } from "../../../src/tools/cli/command.ts";

export const loadedCatalogue: Catalogue = await Promise.all(catalogue.map(async (entry) => {
  const command = await entry.load();
  return { ...entry, load: () => Promise.resolve(command) };
}));
