/** Files that root creates in a user's folder belong to that user. No other owner changes. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { OwnedFolder } from "../../../src/adapters/files/owned_folder.ts";
import { SystemUserFiles } from "../../../src/cli/host/system_user_files.ts";
import { needsRoot } from "../../kit/tools.ts";

const { files } = await detectRuntime();
const userFiles = new SystemUserFiles();

const SERVICE = "1500:1600";
const ROOT = "0:0";

function ownerOf(path: string): string {
  const { uid, gid } = fs.lstatSync(path);
  return `${uid}:${gid}`;
}

/** A folder owned by a service user, and one owned by root that holds a file `secret`. */
interface Folders {
  readonly service: string;
  readonly roots: string;
}

function asRoot(name: string, body: (folders: Folders) => Promise<void>): void {
  it(name, { skip: needsRoot() }, async () => {
    const top = fs.mkdtempSync(join(tmpdir(), "raft-owner-"));
    const [service, roots] = [join(top, "service"), join(top, "roots")];
    for (const folder of [service, roots]) fs.mkdirSync(folder, 0o755);
    fs.chownSync(service, 1500, 1600);
    fs.chownSync(roots, 0, 0);
    fs.writeFileSync(`${roots}/secret`, "secret");
    try {
      await body({ service, roots });
      assert.equal(ownerOf(roots), ROOT);
      assert.equal(ownerOf(`${roots}/secret`), ROOT);
      assert.equal(fs.readFileSync(`${roots}/secret`, "utf8"), "secret");
    } finally {
      fs.rmSync(top, { recursive: true });
    }
  });
}

describe("running as root in a user's folder", () => {
  asRoot("makes the user the owner of new files, folders and locks", async ({ service }) => {
    await files.makeDirectory(`${service}/a/b/`);
    await (await files.open(`${service}/a/b/created`, "create")).close();
    await (await files.open(`${service}/written`, "write")).close();
    await userFiles.makeDirectory(`${service}/tls`);
    await userFiles.replace(`${service}/tls/node.key`, "key", { isPrivate: true });
    const lock = await files.lock(`${service}/lock`);
    assert.equal(ownerOf(`${service}/lock.1`), SERVICE);
    await lock.release();
    for (const name of ["a", "a/b", "a/b/created", "written", "tls", "tls/node.key", "lock.1"]) {
      assert.equal(ownerOf(`${service}/${name}`), SERVICE, name);
    }
    const modes = ["tls/node.key", "a/b"].map((name) => fs.statSync(`${service}/${name}`).mode);
    assert.deepEqual(modes.map((mode) => mode & 0o777), [0o600, 0o700]);
  });

  asRoot("keeps root as the owner if staysOwn is set", async ({ service }) => {
    await (await files.open(`${service}/backup`, "create", { staysOwn: true })).close();
    await userFiles.replace(`${service}/ca.key`, "key", { staysOwn: true });
    assert.deepEqual([ownerOf(`${service}/backup`), ownerOf(`${service}/ca.key`)], [ROOT, ROOT]);
  });

  asRoot("does not chown existing folders or link targets", async ({ service, roots }) => {
    fs.symlinkSync(`${roots}/secret`, `${service}/soft`);
    fs.linkSync(`${roots}/secret`, `${service}/hard`);
    fs.symlinkSync(roots, `${service}/linked`);
    fs.mkdirSync(`${service}/old`);
    for (const name of ["soft", "hard"]) {
      await (await files.open(`${service}/${name}`, "write")).close();
      await assert.rejects(files.open(`${service}/${name}`, "create"), { code: "EEXIST" });
      await userFiles.replace(`${service}/${name}`, "other");
    }
    for (const name of ["linked", "old"]) await files.makeDirectory(`${service}/${name}`);
    assert.equal(ownerOf(`${service}/old`), ROOT);
  });

  asRoot("does not chown files created through a symlink into root's folder", async (folders) => {
    const { service, roots } = folders;
    fs.symlinkSync(roots, `${service}/log`);
    await (await files.open(`${service}/log/file`, "create")).close();
    await files.makeDirectory(`${service}/log/folder`);
    assert.deepEqual([ownerOf(`${roots}/file`), ownerOf(`${roots}/folder`)], [ROOT, ROOT]);
  });

  asRoot("does not chown a file if a symlink replaces its folder meanwhile", async (folders) => {
    const { service, roots } = folders;
    await files.makeDirectory(`${service}/log`);
    const folder = OwnedFolder.parentOf(`${service}/log/file`)!;
    fs.renameSync(`${service}/log`, `${service}/moved`);
    fs.symlinkSync(roots, `${service}/log`);
    // Opens the file by its path, as on a system without /proc.
    fs.closeSync(folder.chownFile(fs.openSync(`${service}/log/file`, "wx")));
    folder.close();
    assert.equal(ownerOf(`${roots}/file`), ROOT);
  });

  asRoot("does not chown a folder that replaced the new one", async ({ service }) => {
    const folder = OwnedFolder.parentOf(`${service}/new`)!;
    fs.mkdirSync(`${service}/new/full`, { recursive: true });
    folder.chownFolder();
    folder.close();
    assert.equal(ownerOf(`${service}/new`), ROOT);
  });

  asRoot("preserves owner and mode if only root can write to the folder", async ({ roots }) => {
    const key = `${roots}/node.key`;
    const renew = async (): Promise<[string, number]> => {
      fs.writeFileSync(key, "old");
      fs.chownSync(key, 0, 1600);
      fs.chmodSync(key, 0o644);
      await userFiles.replace(key, "new", { isPrivate: true });
      return [ownerOf(key), fs.statSync(key).mode & 0o777];
    };
    assert.deepEqual(await renew(), ["0:1600", 0o640]);
    fs.chmodSync(roots, 0o1777);
    assert.deepEqual(await renew(), [ROOT, 0o600]);
  });
});
