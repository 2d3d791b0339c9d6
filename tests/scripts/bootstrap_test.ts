/** Tests the first step of `npm test`, with stubs of `npm` and `bun` that only print their call. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, before, beforeEach, describe, it } from "node:test";
import { fileURLToPath } from "node:url";

const bootstrap = fileURLToPath(new URL("../../scripts/bootstrap.mjs", import.meta.url));

describe("bootstrap", () => {
  const root = mkdtempSync(join(tmpdir(), "raft-bootstrap-"));
  const programs = join(root, "node_modules/.bin");
  const own = { os: [process.platform], cpu: [process.arch], optional: true };
  const foreign = { os: ["other"], cpu: [process.arch], optional: true };
  const wanted = { bun: { integrity: "1" }, "bun-here": own, "bun-elsewhere": foreign };

  function writeLock(path: string, packages: Record<string, unknown>): void {
    writeFileSync(join(root, path), JSON.stringify({ packages }));
  }

  function requireNode(node: string): void {
    writeFileSync(join(root, "package.json"), JSON.stringify({ engines: { node } }));
  }

  /** Runs the script with these packages recorded as installed. Returns true if it ran `npm ci`. */
  function installs(installed?: Record<string, unknown>): boolean {
    const note = "node_modules/.package-lock.json";
    rmSync(join(root, note), { force: true });
    if (installed !== undefined) writeLock(note, installed);
    const ended = spawnSync("node", [join(root, "scripts/bootstrap.mjs"), "scripts/it.ts", "x"], {
      encoding: "utf8",
      env: { ...process.env, PATH: `${programs}:${process.env["PATH"]}` },
    });
    assert.equal(ended.stdout, "bun x\n", ended.stderr);
    return ended.stderr.endsWith("npm ci\n");
  }

  before(() => {
    for (
      const folder of ["scripts", "node_modules/.bin", "node_modules/bun/bin", "node_modules/deno"]
    ) {
      mkdirSync(join(root, folder), { recursive: true });
    }
    copyFileSync(bootstrap, join(root, "scripts/bootstrap.mjs"));
    writeFileSync(join(root, "scripts/it.ts"), "");
    writeLock("package-lock.json", { "": {}, ...wanted });
    writeFileSync(join(programs, "npm"), "#!/bin/sh\necho npm $1\n", { mode: 0o755 });
    const bun = '#!/bin/sh\n[ "$1" = --version ] || echo bun "$2"\n';
    writeFileSync(join(root, "node_modules/bun/bin/bun.exe"), bun, { mode: 0o755 });
  });
  beforeEach(() => requireNode(">=26.0.0"));
  after(() => rmSync(root, { recursive: true }));

  it("refuses a Node that is older than package.json requires", () => {
    requireNode(">=1000.0.0");
    const words = [join(root, "scripts/bootstrap.mjs"), "scripts/it.ts"];
    const { status, stdout, stderr } = spawnSync("node", words, { encoding: "utf8" });
    assert.deepEqual([status, stdout], [2, ""]);
    assert.match(stderr, />=1000\.0\.0/);
  });

  it("skips the installation if the packages are up to date", () => {
    assert.equal(installs({ bun: wanted.bun, "bun-here": own }), false);
  });

  it("passes arguments to the pinned Deno, and returns its exit code", () => {
    const deno = join(root, "node_modules/deno/deno");
    writeFileSync(deno, '#!/bin/sh\necho "$@"\nexit 3\n', { mode: 0o755 });
    writeLock("node_modules/.package-lock.json", { bun: wanted.bun, "bun-here": own });
    const words = [join(root, "scripts/bootstrap.mjs"), "deno", "fmt", "--check"];
    const { status, stdout } = spawnSync("node", words, { encoding: "utf8" });
    assert.deepEqual([status, stdout], [3, "fmt --check\n"]);
  });

  it("installs if a package is missing, outdated or for another platform", () => {
    assert.equal(installs(), true);
    assert.equal(installs({ "bun-here": own }), true);
    assert.equal(installs({ bun: { integrity: "2" }, "bun-here": own }), true);
    assert.equal(installs(wanted), true);
  });
});
