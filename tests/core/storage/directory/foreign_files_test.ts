/** Files of another user in a data directory are reported together, with a fix. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FOREIGN_NAMES_SHOWN_MAX } from "../../../../src/base/limits.ts";
import type {
  DirectoryOwners,
  FileSystem,
  OwnedEntry,
} from "../../../../src/base/runtime/runtime.ts";
import {
  checkFileAccess,
  checkForeignLinks,
  findAccessError,
} from "../../../../src/core/storage/directory/foreign_files.ts";

const USER = { userId: 7, groupId: 8 };

/** An entry that only root can access. A trailing slash marks a folder. */
function rootEntry(name: string, changes: Partial<OwnedEntry> = {}): OwnedEntry {
  return {
    name: name.replace(/\/$/, ""),
    isFolder: name.endsWith("/"),
    userId: 0,
    leadsTo: null,
    hasOtherNames: false,
    mayRead: false,
    mayWrite: false,
    ...changes,
  };
}

function filesWith(entries: OwnedEntry[], changes: Partial<DirectoryOwners> = {}): FileSystem {
  const owners: DirectoryOwners = {
    path: "/srv/it's",
    owner: USER,
    user: USER,
    isRoot: false,
    closedAbove: [],
    names: ["identity"],
    entries,
    ...changes,
  };
  return { owners: () => Promise.resolve(owners) } as Partial<FileSystem> as FileSystem;
}

const CHOWN = "chown -R 7:8 '/srv/it'\\''s'";

describe("checkFileAccess", () => {
  it("lists all inaccessible files and suggests one command", async () => {
    const entries = [
      rootEntry("log/1.segment"),
      rootEntry("identity"),
      rootEntry("cut/"),
      rootEntry("lock.2"),
    ];
    await assert.rejects(checkFileAccess(filesWith(entries), "d"), {
      code: "EACCES",
      message:
        'Cannot use "d" as user 7: this user cannot access files owned by root: cut/, identity, ' +
        "lock.2, log/1.segment",
      fix: [`restore their ownership, as root: ${CHOWN}`],
    });
  });

  it("ignores inaccessible files that the node does not need", async () => {
    const own = { userId: 7, mayRead: true, mayWrite: true };
    const entries = [
      rootEntry("lock.9"),
      rootEntry("lock.10", own),
      rootEntry("replaced-1/"),
      rootEntry("spare/1"),
    ];
    await checkFileAccess(filesWith([...entries, rootEntry("identity", { mayRead: true })]), "d");
    await assert.rejects(
      checkFileAccess(filesWith([rootEntry("hard_state", { mayRead: true })]), "d"),
    );
  });

  it("lets a node start as root even if findAccessError reports files that the directory's owner cannot access", async () => {
    const files = filesWith([rootEntry("lock.1")], { isRoot: true });
    await checkFileAccess(files, "d");
    assert.match((await findAccessError(files, "d"))!.message, /as user 7: .*: lock\.1$/);
  });

  it("does not suggest chown for a directory that is not a data directory", async () => {
    const entries = [rootEntry("./", { mayRead: true })];
    await checkFileAccess(filesWith(entries, { names: ["dpkg", "log"] }), "/var/lib");
    await assert.rejects(
      checkFileAccess(filesWith(entries, { names: [] }), "d"),
      /directory itself/,
    );
  });

  it("suggests running as the directory's owner before it suggests chown, if another user owns the directory", async () => {
    const files = filesWith([rootEntry("./", { userId: 9 })], { owner: { userId: 9, groupId: 9 } });
    assert.deepEqual((await findAccessError(files, "d"))!.fix, [
      "if the node runs as user 9, run this command as that user",
      `if the node should run as user 7, change the owner (as root): ${CHOWN}`,
    ]);
  });

  it("mentions hard and symbolic links in its suggested fix, and truncates a long list of inaccessible files", async () => {
    const many = Array.from(
      { length: FOREIGN_NAMES_SHOWN_MAX + 2 },
      (_, i) => rootEntry(`log/${i}`),
    );
    const log = rootEntry("log/", { userId: 7, leadsTo: "/ssd", mayRead: true, mayWrite: true });
    const entries = [log, ...many, rootEntry("identity", { hasOtherNames: true })];
    const { message, fix } = (await findAccessError(filesWith(entries), "d"))!;
    assert.match(message, /: identity, log\/0, .*, and 3 more$/);
    assert.match(
      fix.join("\n"),
      /^some files are hard links.*\n.*\nsymbolic links .*: chown -R 7:8 \/ssd$/,
    );
  });
});

describe("checkForeignLinks", () => {
  const links = [
    rootEntry("spare/", { leadsTo: "/etc" }),
    rootEntry("identity.new", { hasOtherNames: true }),
    rootEntry("rejoining", { userId: null }),
  ];

  it("refuses to run as root in a user's directory that contains links to files of other users", async () => {
    await assert.rejects(
      checkForeignLinks(
        filesWith([...links, rootEntry("identity", { userId: 7 })], { isRoot: true }),
        "d",
      ),
      /as root: it belongs to user 7, .*: identity\.new, rejoining, spare\/$/,
    );
  });

  it("allows running as root despite links if root owns the identity file and that file is not a symlink", async () => {
    const check = (identity: OwnedEntry) =>
      checkForeignLinks(filesWith([...links, identity], { isRoot: true }), "d");
    await check(rootEntry("identity", { hasOtherNames: true }));
    await assert.rejects(
      check(rootEntry("identity", { leadsTo: "/other/identity" })),
      /contains links/,
    );
  });

  it("allows links that point to the directory owner's files, and any links if the process is not root or root owns the directory", async () => {
    const own = rootEntry("log/", { userId: 7, leadsTo: "/ssd" });
    await checkForeignLinks(filesWith([own], { isRoot: true }), "d");
    await checkForeignLinks(filesWith(links), "d");
    await checkForeignLinks(
      filesWith(links, { isRoot: true, user: { userId: 0, groupId: 0 } }),
      "d",
    );
  });
});
