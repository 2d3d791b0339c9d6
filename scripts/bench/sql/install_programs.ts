/**
 * Installs the folder `programs`, whose drivers are too large to be dependencies of the project.
 *
 * @module
 */
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { OwnProcess } from "../../../tests/e2e/kit/own_process.ts";
import { assertExit, resultOf } from "../../../tests/e2e/kit/run_raft.ts";

export async function installPrograms(folder: string): Promise<void> {
  cpSync(fileURLToPath(new URL("programs", import.meta.url)), folder, { recursive: true });
  // npm needs the whole environment, which may configure a proxy and its certificates.
  const command = ["npm", "ci", "--prefer-offline", "--no-audit"];
  assertExit(await resultOf(new OwnProcess({ command, folder }), command), 0);
}
