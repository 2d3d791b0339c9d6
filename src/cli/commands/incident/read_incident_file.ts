/**
 * Reads an incident file that was named on the command line.
 *
 * @module
 */
import { findSections, PAGE_BYTES } from "../../../server/black_box/pages.ts";
import { isDirectory } from "../../../server/backup/destination/saved_file.ts";
import { BadDataError } from "../../../base/errors.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { refuseTerminalInput } from "../../binary_data.ts";
import { shellWord, toBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readStandardInput } from "../../terminal.ts";

/**
 * Reads an incident file, or standard input if `path` is `-`. The caller validates the contents
 * with `openIncident`.
 */
export async function readIncidentFile(context: CommandContext, path: string): Promise<Uint8Array> {
  const { host } = context;
  refuseTerminalInput(context, path, "incident");
  if (path === "-") return await readStandardInput(host, ["pass the path of the incident file"]);
  const saveFirst = [
    "create an incident file from it first: raft incident save FILE --data " +
    `${shellWord(toBytes(path))}`,
  ];
  if (await isDirectory(await context.runtime(), path)) {
    throw new BadDataError(`Cannot read the incident "${path}": it is a directory`, saveFirst);
  }
  const bytes = await host.files.read(path).catch((error) => {
    if (!(error instanceof FileError) || error.code !== "ENOENT") throw error;
    throw new CommandFailure(`Cannot find the incident file "${path}"`, {
      exit: ExitCode.notFound,
      fix: ["check the path, or create the file: raft incident save FILE"],
      cause: error,
    });
  });
  if (findSections(bytes.subarray(0, PAGE_BYTES)).lastSectionNumber === 0) return bytes;
  throw new BadDataError(
    `Cannot read the incident "${path}": it is a raw flight recorder file`,
    saveFirst,
  );
}
