/**
 * Detects files of other users in a data directory. There are two problems:
 *
 * - Files that the node cannot access, such as those left after an earlier release was run as root.
 * - Links that would lead a process running as root to files that do not belong to the node.
 *
 * @module
 */
import { foreignFilesFix, foreignLinksFix } from "../storage_advice.ts";
import { FOREIGN_NAMES_SHOWN_MAX } from "../../../base/limits.ts";
import { isDeletedFileName } from "../../../base/runtime/file_path.ts";
import {
  type DirectoryOwners,
  FileError,
  type FileSystem,
  type OwnedEntry,
  ROOT_ID,
} from "../../../base/runtime/runtime.ts";

const OWN_NAME = new RegExp(
  "^(?:(?:identity|hard_state|newcomer|tls_settings|tls_revoked|sql_alarm)(?:\\.new)?|" +
    "log|spare|snapshots|cut|sql_alarm_unsaved|" +
    "replaced-\\w+|lock\\..+|creating|restoring|rejoining|state-machine|black_box|machine_state|write_hash|ran_with_open_log)$",
);
/** The paths to which a node needs write access. */
const WRITTEN = /^(?:\.|hard_state|\w+\.new|log|log\/.+|spare|snapshots)$/;
/**
 * The paths that a node only reads, replaces or removes. The same applies to the newest lock file.
 */
const READ = /^(?:identity|state-machine|tls_settings|snapshots\/.+)$/;

/** Throws a FileError if a file that the node needs belongs to another user and is inaccessible. */
export async function checkFileAccess(files: FileSystem, path: string): Promise<void> {
  const owners = await readFileOwners(files, path);
  const error = owners === null || owners.isRoot ? null : ownershipError(owners, path);
  if (error !== null) throw error;
}

/**
 * Returns the error that {@linkcode checkFileAccess} would throw, or null. Root gets the error of
 * the directory's owner.
 */
export async function findAccessError(files: FileSystem, path: string): Promise<FileError | null> {
  const owners = await readFileOwners(files, path);
  return owners === null ? null : ownershipError(owners, path);
}

/**
 * Throws a FileError if root uses a user's directory that contains links to files of other users.
 * Root would otherwise overwrite or remove those files, or copy them into a file of that user.
 */
export async function checkForeignLinks(files: FileSystem, path: string): Promise<void> {
  const owners = await readFileOwners(files, path);
  if (owners === null || !owners.isRoot || owners.user.userId === ROOT_ID) return;
  // If root owns the identity file, the node has always run as root. An example is a container with
  // a directory mounted from the host.
  const identity = owners.entries.find(({ name }) => name === "identity");
  if (identity?.userId === ROOT_ID && identity.leadsTo === null) return;
  const { userId } = owners.user;
  const links = owners.entries.filter((entry) =>
    entry.userId !== userId && (entry.userId === null || entry.leadsTo !== null ||
      entry.hasOtherNames && !entry.name.startsWith("lock."))
  );
  if (links.length === 0) return;
  const message = `Cannot use "${path}" as root: it belongs to user ${userId}, but contains ` +
    `links to files of other users: ${formatEntryList(links)}`;
  throw new FileError("EACCES", path, message, { fix: foreignLinksFix(userId) });
}

export async function isRootOwned(files: FileSystem, path: string): Promise<boolean> {
  return (await files.owners?.(path, () => false))?.owner?.userId === ROOT_ID;
}

async function readFileOwners(files: FileSystem, path: string): Promise<DirectoryOwners | null> {
  return await files.owners?.(path, (name) => OWN_NAME.test(name)) ?? null;
}

function ownershipError(owners: DirectoryOwners, path: string): FileError | null {
  const { user, entries, names, closedAbove } = owners;
  // Do not advise changing the owner of a directory that is clearly not a data directory.
  const isData = names === null || names.some((name) => /^(?:identity|hard_state)$/.test(name)) ||
    names.every((name) => OWN_NAME.test(name) || name === "lost+found" || isDeletedFileName(name));
  if (!isData) return null;
  const unusable = entries.filter(({ name, mayRead, mayWrite, isFolder }) =>
    !mayRead || !mayWrite && (isFolder || WRITTEN.test(name))
  );
  const generations = entries.map(({ name }) => Number(/^lock\.(\d+)$/.exec(name)?.[1] ?? 0));
  const lock = `lock.${generations.reduce((one, other) => Math.max(one, other), 0)}`;
  const isNeeded = ({ name }: OwnedEntry) => WRITTEN.test(name) || READ.test(name) || name === lock;
  if (closedAbove.length === 0 && !unusable.some(isNeeded)) return null;
  const users = [...new Set(unusable.map(({ userId }) => userName(userId)))].join(" and ");
  const reason = closedAbove.length > 0
    ? `this user has no permission to enter "${closedAbove[0]}"`
    : `this user cannot access files owned by ${users}: ${formatEntryList(unusable)}`;
  const isUnder = ({ name }: OwnedEntry, link: OwnedEntry) =>
    `${name}/`.startsWith(`${link.name}/`);
  const ownerId = owners.owner?.userId ?? null;
  const message = `Cannot use "${path}" as ${userName(user.userId)}: ${reason}`;
  return new FileError("EACCES", path, message, {
    fix: foreignFilesFix({
      path: owners.path,
      user,
      owner: ownerId === user.userId ? null : userName(ownerId),
      closedAbove,
      linked: entries.filter((link) => unusable.some((entry) => isUnder(entry, link)))
        .flatMap(({ leadsTo }) => leadsTo ?? []),
      hasHardLinks: unusable.some(({ hasOtherNames }) => hasOtherNames),
    }),
  });
}

function userName(userId: number | null): string {
  return userId === null ? "another user" : userId === ROOT_ID ? "root" : `user ${userId}`;
}

/** Replaces control characters, because another user chose the names and they go to a terminal. */
function formatEntryList(entries: readonly OwnedEntry[]): string {
  const depthOf = ({ name }: OwnedEntry): number => name.split("/").length;
  const shown = [...entries]
    .sort((one, other) => depthOf(one) - depthOf(other) || (one.name < other.name ? -1 : 1))
    .slice(0, FOREIGN_NAMES_SHOWN_MAX)
    .map(({ name, isFolder }) =>
      name === "." ? "the directory itself" : name.replace(/\p{Cc}/gu, "?") + (isFolder ? "/" : "")
    );
  const more = entries.length - shown.length;
  return shown.join(", ") + (more > 0 ? `, and ${more} more` : "");
}
