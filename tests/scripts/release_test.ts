/**
 * Fast release checks on small repositories. `npm run release -- --check` does the full build
 * twice.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { makeArchive } from "../../scripts/release/archives.ts";
import { packFolder } from "../../scripts/release/pack_folder.ts";
import { Release } from "../../scripts/release/release.ts";
import { signForMacos } from "../../scripts/release/sign_for_macos.ts";
import { checkReady } from "../../scripts/release/release_checks.ts";
import { needsLinux, needsTool } from "../kit/tools.ts";

/** A repository that is ready to release version 1.2.0. */
function openRepository() {
  const root = mkdtempSync(join(tmpdir(), "release_test-"));
  const git = (...words: string[]) => {
    const person = ["-c", "user.name=nobody", "-c", "user.email=nobody@example.org"];
    const { status, stderr } = spawnSync("git", [...person, ...words], {
      cwd: root,
      encoding: "utf8",
      env: { ...process.env, GIT_COMMITTER_DATE: "2026-01-02T03:04:05Z" },
    });
    assert.equal(status, 0, stderr);
  };
  const write = (name: string, text: string) => writeFileSync(join(root, name), text);
  const commit = () => {
    git("add", "--all");
    git("commit", "--quiet", "--allow-empty", "--message", "Change");
  };
  write("package.json", `{ "version": "1.2.0" }`);
  write("CHANGELOG.md", "# Changelog\n\n## 1.2.0 (January)\n\n## 1.1.0\n");
  git("init", "--quiet");
  commit();
  const close = () => rmSync(root, { recursive: true });
  return { root, git, write, commit, [Symbol.dispose]: close };
}

/** Commits a folder `ops` with a unit, an executable script and a subfolder. */
function commitOps({ root, write, commit }: ReturnType<typeof openRepository>): void {
  mkdirSync(join(root, "ops/kubernetes"), { recursive: true });
  write("ops/raft.service", "unit");
  write("ops/kubernetes/raft.yaml", "manifest");
  write("ops/rolling.sh", "script");
  chmodSync(join(root, "ops/rolling.sh"), 0o755);
  commit();
}

describe("A release", () => {
  const needsGit = { skip: needsTool("git") };
  it("is refused for uncommitted files, a missing changelog entry or a wrong tag", needsGit, () => {
    using repository = openRepository();
    const { root, git, write, commit } = repository;
    assert.deepEqual(checkReady(root), []);
    write("new.ts", "");
    assert.match(checkReady(root).join(), /^Files differ from the commit: new.ts; commit them$/);
    commit();
    git("tag", "v1.2.0");
    assert.deepEqual(checkReady(root), []);
    commit();
    assert.match(checkReady(root).join(), /^1\.2\.0 is released: v1\.2\.0 names another commit/);
    write("package.json", `{ "version": "1.2" }`);
    commit();
    git("tag", "v1.3.0");
    const [changelog, tag] = checkReady(root);
    assert.match(`${changelog}`, /^CHANGELOG\.md has no "## 1\.2"/);
    assert.match(
      `${tag}`,
      /^This commit has the tag v1\.3\.0, but package\.json has version 1\.2$/,
    );
  });

  const needsTar = { skip: needsLinux("git", "tar", "gzip") };
  it("has identical archives regardless of path, file order and file modes", needsTar, () => {
    const [first, second] = [0o600, 0o664].map((mode) => {
      using repository = openRepository();
      const folder = join(repository.root, "raft-1.2.0");
      mkdirSync(folder);
      // The second run creates the files in a different order.
      for (const name of mode === 0o600 ? ["raft", "LICENSE"] : ["LICENSE", "raft"]) {
        writeFileSync(join(folder, name), name);
        chmodSync(join(folder, name), mode);
      }
      packFolder(folder, { archive: `${folder}.tar.gz`, epochSeconds: 1 });
      return readFileSync(`${folder}.tar.gz`);
    });
    assert.deepEqual(first, second);
  });

  const zipSkip = needsLinux("git", "zip");
  it("has the same Windows archive regardless of the umask", { skip: zipSkip }, () => {
    const [first, second] = [0o600, 0o644].map((mode) => {
      using repository = openRepository();
      const { root, write } = repository;
      write("LICENSE", "MIT");
      write("raft.exe", "program");
      mkdirSync(join(root, "examples"));
      write("examples/cluster.sh", "script");
      commitOps(repository);
      for (const path of ["LICENSE", "ops/raft.service"]) chmodSync(join(root, path), mode);
      const release = new Release(root, { folder: root, scratch: root });
      release.binary = () => join(root, "raft.exe");
      release.licenses = () => "MIT";
      makeArchive(release, "windows-x64");
      return readFileSync(join(root, "raft-1.2.0-windows-x64.zip"));
    });
    assert.deepEqual(first, second);
    assert.ok(first!.includes("raft-1.2.0-windows-x64/cluster.sh"));
    assert.ok(first!.includes("raft-1.2.0-windows-x64/ops/kubernetes/raft.yaml"));
  });

  it("has the systemd unit and ops/ in a Linux archive", { skip: needsLinux("git") }, () => {
    using repository = openRepository();
    const { root, write } = repository;
    mkdirSync(join(root, "examples"));
    for (const path of ["LICENSE", "raft", "examples/cluster.sh"]) write(path, "other");
    commitOps(repository);
    write("ops/untracked.txt", "other");
    const release = new Release(root, { folder: root, scratch: root });
    release.binary = () => join(root, "raft");
    release.licenses = () => "MIT";
    makeArchive(release, "linux-x64");
    const args = ["-xzOf", "raft-1.2.0-linux-x64.tar.gz", "raft-1.2.0-linux-x64/raft.service"];
    assert.equal(spawnSync("tar", args, { cwd: root, encoding: "utf8" }).stdout, "unit");
    const list = release.run(["tar", "-tvzf", "raft-1.2.0-linux-x64.tar.gz"]);
    const opsFiles = [...list.matchAll(/^(-\S+) .*\/(ops\/.*)$/gm)];
    assert.deepEqual(opsFiles.map(([, mode, path]) => `${mode} ${path}`), [
      "-rw-r--r-- ops/kubernetes/raft.yaml",
      "-rw-r--r-- ops/raft.service",
      "-rwxr-xr-x ops/rolling.sh",
    ]);
  });

  it("signs every page of the final macOS executable", () => {
    const file = Buffer.alloc(10_000, 7);
    file.writeUInt32LE(3, 16);
    const commands = [["__TEXT", 72, 0x19], ["__LINKEDIT", 72, 0x19], ["", 16, 0x1d]] as const;
    let at = 32;
    for (const [name, bytes, kind] of commands) {
      file.fill(0, at, at + bytes);
      file.writeUInt32LE(kind, at);
      file.writeUInt32LE(bytes, at + 4);
      file.write(name, at + 8);
      at += bytes;
    }
    // The offset of the old signature.
    file.writeUInt32LE(9000, at - 8);
    const signed = signForMacos(file, "raft");
    const hashes = [0, 4096, 8192].map((from) =>
      createHash("sha256").update(signed.subarray(from, Math.min(from + 4096, 9000))).digest()
    );
    assert.deepEqual(signed.subarray(-96), Buffer.concat(hashes));
    assert.equal(signed.readUInt32LE(at - 4), signed.length - 9000);
  });
});
