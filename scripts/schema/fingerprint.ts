/**
 * The fingerprint in the generated layouts. It lets a test detect outdated or edited layouts on a
 * machine without the `capnp` tool.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns a comment line with a hash of `code` and of the schema, without its comments. */
export function fingerprintLine(root: string, code: string): string {
  const folder = join(root, "schema");
  const files = readdirSync(folder).filter((name) => name.endsWith(".capnp")).sort((a, b) =>
    a < b ? -1 : 1
  );
  const schema = files.map((name) => readFileSync(join(folder, name), "utf8").replace(/#.*/g, ""));
  const hash = createHash("sha256").update([...schema, code].join(" ").replace(/\s+/g, " "));
  return `// Fingerprint of the schema and the code below: ${hash.digest("hex").slice(0, 16)}\n`;
}
