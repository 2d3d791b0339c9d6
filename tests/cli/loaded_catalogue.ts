/** All commands, preloaded, because a simulation does not wait for a dynamic import. */
import { catalogue } from "../../src/cli/catalogue.ts";
import { loadSnapshotCode } from "../../src/cli/commands/import/load_snapshot_code.ts";
import type { Catalogue } from "../../src/cli/command.ts";

await loadSnapshotCode();

export const loadedCatalogue: Catalogue = await Promise.all(catalogue.map(async (entry) => {
  const command = await entry.load();
  return { ...entry, load: () => Promise.resolve(command) };
}));
