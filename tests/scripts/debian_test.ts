/** Builds the Debian packages with a stub binary that prints its arguments. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { makeDebianPackages } from "../../scripts/release/debian.ts";
import { Release } from "../../scripts/release/release.ts";
import { needsLinux } from "../kit/tools.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

const needs = (program: string) => ({ skip: needsLinux(program) });

class SmallRelease extends Release {
  override binary(): string {
    const path = join(this.scratch, "raft");
    writeFileSync(path, '#!/bin/sh\necho "raft $*"\n', { mode: 0o755 });
    return path;
  }

  override licenses(): string {
    return "MIT\n";
  }
}

function makePackages(directory: string): SmallRelease {
  const [folder, scratch] = [join(directory, "files"), join(directory, "scratch")];
  for (const path of [folder, scratch]) mkdirSync(path, { recursive: true });
  const release = new SmallRelease(root, { folder, scratch });
  makeDebianPackages(release);
  return release;
}

describe("The Debian packages", () => {
  it("are reproducible and have the right paths and modes", needs("dpkg-deb"), () => {
    const directory = mkdtempSync(join(tmpdir(), "debian_test-"));
    try {
      const [first, second] = ["one", "other"].map((name) => makePackages(join(directory, name)));
      const names = readdirSync(first!.folder).sort((a, b) => a < b ? -1 : 1);
      assert.deepEqual(
        names,
        ["amd64", "arm64"].map((kind) => `raft_${first!.version}_${kind}.deb`),
      );
      for (const name of names) {
        const [a, b] = [first!, second!].map(({ folder }) => readFileSync(join(folder, name)));
        assert.ok(a!.equals(b!), name);
      }
      const list = first!.run(["dpkg-deb", "--contents", join(first!.folder, names[0]!)]);
      assert.match(list, /-rwxr-xr-x root\/root .* \.\/usr\/bin\/raft\n/);
      assert.match(list, /-rw-r--r-- root\/root .* \.\/usr\/lib\/systemd\/system\/raft\.service\n/);
      assert.match(list, /-rw-r----- root\/root .* \.\/etc\/raft\/raft\.env\n/);
      assert.match(list, /-rwxr-xr-x root\/root .* \.\/usr\/share\/raft\/ops\/rolling\.sh\n/);
      assert.match(list, /-rw-r--r-- root\/root .* \.\/usr\/share\/raft\/ops\/raft_alerts\.yml\n/);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  it("have scripts that pass shellcheck", needs("shellcheck"), () => {
    const scripts = ["postinst", "prerm", "postrm"]
      .map((name) => join(root, "scripts/release/debian", name));
    assert.equal(spawnSync("shellcheck", scripts, { encoding: "utf8" }).stdout, "");
  });

  it("have a valid systemd unit", needs("systemd-analyze"), () => {
    const path = join(root, "ops/raft.service");
    const { stderr } = spawnSync("systemd-analyze", ["verify", path], { encoding: "utf8" });
    // Check only for line errors, because the binary and its man page are not installed.
    assert.doesNotMatch(stderr, /raft\.service:\d+:/);
  });
});
