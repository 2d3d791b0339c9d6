import type { DataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";

export async function saveHardState(
  directory: DataDirectory,
  state: { readonly currentTerm: number; readonly votedFor: number },
): Promise<void> {
  const file = await directory.openHardState();
  await file.save(state);
  await file.close();
}
