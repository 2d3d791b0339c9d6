/**
 * Downloads the Bun executables that the compiler needs for other platforms. They are npm packages,
 * so npm caches them.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runTool } from "./run_tool.ts";

/**
 * Downloads one runtime into `folder` and verifies its hash against package-lock.json in `root`.
 *
 * @param name The package name in the `@oven` scope, such as "bun-linux-x64".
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
    throw new Error(
      `${wanted} does not match its checksum in package-lock.json: ${found}, expected ${integrity}`,
    );
  }
  runTool(["tar", "-xzf", file], { cwd: folder });
  return join(folder, "package", "bin", name.includes("windows") ? "bun.exe" : "bun");
}
