/** Prepares the term and vote of a data directory for a test. */
import type { DataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";

/** Opens the hard state file, saves `state` and closes the file. */
export async function saveHardState(
  directory: DataDirectory,
  state: { readonly currentTerm: number; readonly votedFor: number },
): Promise<void> {
  const file = await directory.openHardState();
  await file.save(state);
  await file.close();
}
