/**
 * Finds optional programs that some tests need. Only PATH is searched, so changing PATH hides them.
 * Skip each test individually, because Bun does not report the tests of a skipped group.
 *
 * @example
 * ```ts ignore
 * it("matches the output of capnp", { skip: needsTool("capnp") }, () => {});
 * ```
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { accessSync, constants, statfsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** The path of a program, or null if it is missing. */
export function findTool(name: string): string | null {
  const folders = (process.env["PATH"] ?? "").split(delimiter).filter((folder) => folder !== "");
  return folders.map((folder) => join(folder, name)).find(isProgram) ?? null;
}

/** The path of Chromium or Chrome, from TEST_CHROMIUM or PATH. Null if it is missing. */
export function findChromium(): string | null {
  const names = ["chromium", "chromium-browser", "google-chrome"];
  const path = process.env["TEST_CHROMIUM"] ||
    names.map(findTool).find((found) => found !== null);
  if (path === undefined) skipReason("chromium");
  return path ?? null;
}

/** Returns a skip reason. Also prints it, because Bun and Deno omit reasons from reports. */
export function skipReason(what: string): string {
  const reason = `needs ${what}`;
  console.error(reason);
  return reason;
}

/** A skip reason if any of the programs is missing, otherwise false. */
export function needsTool(...names: readonly string[]): string | false {
  const missing = names.filter((name) => findTool(name) === null);
  return missing.length > 0 && skipReason(missing.join(" and "));
}

/** A skip reason unless the process runs as root, which changing a file's owner requires. */
export function needsRoot(): string | false {
  return process.geteuid?.() !== 0 && skipReason("root");
}

/** A skip reason on other systems. Their programs of the same name can have other options. */
export function needsLinux(...programs: readonly string[]): string | false {
  return process.platform === "linux" ? needsTool(...programs) : skipReason("Linux");
}

/** A skip reason unless temporary files are on Linux's ext4 file system. */
export function needsExt4(): string | false {
  const isExt4 = process.platform === "linux" && statfsSync(tmpdir()).type === 0xef53;
  return !isExt4 && skipReason("ext4");
}

/** A skip reason unless `openssl` is OpenSSL. On macOS, it is LibreSSL by default. */
export function needsOpenSsl(): string | false {
  const version = (): string => execFileSync("openssl", ["version"], { encoding: "utf8" });
  return needsTool("openssl") || (!version().startsWith("OpenSSL") && skipReason("OpenSSL"));
}
