import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type CommandResult, runCommand } from "./run_command.ts";

/** Packs the npm package and installs it in `folder`, which must be outside the repository. */
export async function installPackage(root: string, folder: string): Promise<CommandResult> {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), `{ "private": true, "type": "module" }`);
  const pack = ["npm", "pack", "--silent", "--pack-destination", folder];
  const packed = await runCommand(pack, { cwd: root });
  if (packed.code !== 0) return packed;
  const install = ["npm", "install", "--prefer-offline", `./raft-${version}.tgz`];
  const installed = await runCommand(install, { cwd: folder });
  return { ...installed, output: packed.output + installed.output };
}
