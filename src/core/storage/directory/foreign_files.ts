/**
 * Files of another user in a data directory: those that its node cannot use, as a start by root
 * used to leave them, and links by which root would be led to what is none of the node's.
 *
 * @module
 */
import { foreignFilesFix, foreignLinksFix } from "../storage_advice.ts";
import { FOREIGN_NAMES_SHOWN_MAX } from "../../../base/limits.ts";
import {
  type DirectoryOwners,
  FileError,
  type FileSystem,
  type OwnedEntry,
  ROOT_ID,
} from "../../../base/runtime/runtime.ts";

/** What this program makes in a data directory. */
const OWN_NAME = new RegExp(
  "^(?:(?:identity|hard_state|newcomer)(?:\\.new)?|log|spare|snapshots|cut|replaced-\\w+|" +
    "lock\\..+|creating|restoring|rejoining|state-machine|black_box)$",
);
/** What a node writes to. */
const WRITTEN = /^(?:\.|hard_state|\w+\.new|log|log\/.+|spare|snapshots)$/;
/** What it only reads, replaces or removes, besides the newest generation of the lock. */
const READ = /^(?:identity|state-machine|snapshots\/.+)$/;

/**
 * Refuses a directory in which this process cannot use something that a node needs, as it is
 * another user's.
 *
 * @throws {FileError} That names all of it.
 */
export async function checkUsable(files: FileSystem, path: string): Promise<void> {
  const owners = await ownersOf(files, path);
  const error = owners === null || owners.isRoot ? null : unusableError(owners, path);
  if (error !== null) throw error;
}

/** What {@linkcode checkUsable} throws, or null; root is told what the directory's owner is. */
export async function findUnusable(files: FileSystem, path: string): Promise<FileError | null> {
  const owners = await ownersOf(files, path);
  return owners === null ? null : unusableError(owners, path);
}

/**
 * Keeps root out of a user's directory in which a link leads to what is not that user's: root would
 * overwrite it, remove it, or copy it into a file of that user.
 *
 * @throws {FileError} That names the links.
 */
export async function checkLinks(files: FileSystem, path: string): Promise<void> {
  const owners = await ownersOf(files, path);
  if (owners === null || !owners.isRoot || owners.user.userId === ROOT_ID) return;
  // A node of root's own, as in a container with a folder of the host: it has always run so.
  const identity = owners.entries.find(({ name }) => name === "identity");
  if (identity?.userId === ROOT_ID && identity.leadsTo === null) return;
  const { userId } = owners.user;
  const links = owners.entries.filter((entry) =>
    entry.userId !== userId && (entry.userId === null || entry.leadsTo !== null ||
      entry.hasOtherNames && !entry.name.startsWith("lock."))
  );
  if (links.length === 0) return;
  const message = `Cannot use "${path}" as root: it belongs to user ${userId}, but contains ` +
    `links to files of other users: ${listed(links)}`;
  throw new FileError("EACCES", path, message, { fix: foreignLinksFix(userId) });
}

/** Whether the directory belongs to root. */
export async function isRoots(files: FileSystem, path: string): Promise<boolean> {
  return (await files.owners?.(path, () => false))?.owner?.userId === ROOT_ID;
}

async function ownersOf(files: FileSystem, path: string): Promise<DirectoryOwners | null> {
  return await files.owners?.(path, (name) => OWN_NAME.test(name)) ?? null;
}

function unusableError(owners: DirectoryOwners, path: string): FileError | null {
  const { user, entries, names, closedAbove } = owners;
  // Nobody is told to give away a directory that is seen to be something else.
  const isData = names === null || names.some((name) => /^(?:identity|hard_state)$/.test(name)) ||
    names.every((name) => OWN_NAME.test(name) || name === "lost+found");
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
    : `this user cannot access files owned by ${users}: ${listed(unusable)}`;
  const isBehind = ({ name }: OwnedEntry, link: OwnedEntry) =>
    `${name}/`.startsWith(`${link.name}/`);
  const ownerId = owners.owner?.userId ?? null;
  const message = `Cannot use "${path}" as ${userName(user.userId)}: ${reason}`;
  return new FileError("EACCES", path, message, {
    fix: foreignFilesFix({
      path: owners.path,
      user,
      owner: ownerId === user.userId ? null : userName(ownerId),
      closedAbove,
      linked: entries.filter((link) => unusable.some((entry) => isBehind(entry, link)))
        .flatMap(({ leadsTo }) => leadsTo ?? []),
      hasHardLinks: unusable.some(({ hasOtherNames }) => hasOtherNames),
    }),
  });
}

function userName(userId: number | null): string {
  return userId === null ? "another user" : userId === ROOT_ID ? "root" : `user ${userId}`;
}

/** The names, the outer ones first; their owner has chosen them, and they reach a terminal. */
function listed(entries: readonly OwnedEntry[]): string {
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
