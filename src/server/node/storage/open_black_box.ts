/**
 * Opens a node's flight recorder. The recorder's file is not essential, so an error with that file
 * never prevents the node from starting.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import { BlackBox, type BlackBoxOptions } from "../../black_box/black_box.ts";
import { readSavedFile } from "../../black_box/box_file.ts";
import { BLACK_BOX_BYTES_DEFAULT } from "../../../base/limits.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import type { Dependencies } from "../dependencies.ts";

type Deps = Dependencies<"clock" | "logger" | "options" | "directory">;

/** Opens the flight recorder. Returns null if recording is disabled. */
export async function openBlackBox(deps: Deps): Promise<BlackBox | null> {
  const { blackBoxBytes: bytesMax = BLACK_BOX_BYTES_DEFAULT, savesBlackBox } = deps.options;
  if (bytesMax === 0) return null;
  const saved = savesBlackBox === true ? await openFile(deps, bytesMax) : {};
  const box = new BlackBox({ clock: deps.clock, bytesMax, ...saved });
  deps.logger.listener = (name, fields) => box.event(name, fields);
  return box;
}

async function openFile(
  { directory, logger }: Deps,
  bytesMax: number,
): Promise<Pick<BlackBoxOptions, "saved">> {
  let file: File | null = null;
  try {
    file = await directory.openBlackBox();
    return { saved: await readSavedFile(file, bytesMax) };
  } catch (error) {
    await file?.close().catch(() => {});
    const reason = errorMessage(error);
    logger.warn("Cannot use the flight recorder file, recording in memory only", {
      event: "flight_recorder_failed",
      reason,
    });
    return {};
  }
}
