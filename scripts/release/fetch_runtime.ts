/**
 * The download of Bun's own executables for other machines, which the compiler puts the program
 * into. They are packages of npm, which keeps them in its cache.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runTool } from "./run_tool.ts";

/**
 * Gets one, and refuses what package-lock.json does not vouch for.
 *
 * @param name Its package in the scope of Bun's makers, such as "bun-linux-x64".
 * @param place The repository, and the folder to put it into.
 * @returns The path of the executable.
 */
export function fetchRuntime(
  name: string,
  { root, folder }: { readonly root: string; readonly folder: string },
): string {
  const lock = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  const { version, integrity } = lock.packages[`node_modules/@oven/${name}`];
  const wanted = `@oven/${name}@${version}`;
  const fetched = runTool(["npm", "pack", "--silent", "--prefer-offline", wanted], { cwd: folder });
  const file = join(folder, fetched.trim());
  const found = `sha512-${createHash("sha512").update(readFileSync(file)).digest("base64")}`;
  if (found !== integrity) {
    throw new Error(`${wanted} is not what package-lock.json names: ${found}, want ${integrity}`);
  }
  runTool(["tar", "-xzf", file], { cwd: folder });
  return join(folder, "package", "bin", name.includes("windows") ? "bun.exe" : "bun");
}
