/**
 * Files that people mistake for an export or a snapshot, known by how they begin, and how to get
 * one of them.
 *
 * @module
 */
import { ETCD_DATABASE_FIX } from "../../../../core/storage/directory/etcd_directory_advice.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { BadDataError } from "../../../../base/errors.ts";
import { printable, toBytes } from "../../bytes_text.ts";

/** How much has to be there to know a binary file. */
export const MAGIC_BYTES = 20;
/** How much of a text is shown. */
const SHOWN_MAX = 40;

const BINARY_FILES: readonly {
  readonly magic: string;
  /** Where it stands, unless at the beginning. */
  readonly offset?: number;
  readonly what: string;
  readonly fix: string | readonly string[];
  /** A backup of another program, which people take for one of this. */
  readonly isBackup?: boolean;
}[] = [
  { magic: "\x1f\x8b", what: "a gzip-compressed file", fix: "zcat FILE | raft import" },
  { magic: "\x28\xb5\x2f\xfd", what: "a zstd-compressed file", fix: "zstdcat FILE | raft import" },
  { magic: "\xfd7zXZ", what: "an xz-compressed file", fix: "xzcat FILE | raft import" },
  { magic: "BZh", what: "a bzip2-compressed file", fix: "bzcat FILE | raft import" },
  { magic: "PK\x03\x04", what: "a zip archive", fix: "unzip -p FILE | raft import" },
  {
    // An archive, which begins with the name of its first file; most come packed by gzip.
    magic: "meta.json\0",
    what: "a Consul snapshot",
    fix: "consul snapshot restore FILE, then consul kv export | raft import",
    isBackup: true,
  },
  {
    magic: "snapshot",
    what: "a raft snapshot directly",
    fix: "raft export --snapshot FILE | raft import",
  },
  {
    magic: '{"deletedKeys":',
    what: "a file of deleted keys saved by raft del",
    fix: "raft undelete --file FILE",
  },
  {
    // A database of bbolt has its magic number behind the header of its first page.
    magic: "\xed\xda\x0c\xed",
    offset: 16,
    what: "an etcd snapshot or database",
    fix: ETCD_DATABASE_FIX,
    isBackup: true,
  },
];

/**
 * Refuses a file that has another form.
 *
 * @param head How it begins, one character for each byte.
 * @throws {UsageError} That says how its keys get here.
 */
export function refuseBinary(head: string): void {
  const file = formOf(head);
  if (file !== undefined) {
    throw new UsageError(`Cannot import ${file.what}`, { fix: [file.fix].flat() });
  }
}

/**
 * Refuses the backup of another program where one of raft is wanted.
 *
 * @param head How it begins, one character for each byte.
 * @throws {BadDataError} That says how its keys get here.
 */
export function refuseForeignBackup(head: string): void {
  const file = formOf(head);
  if (file?.isBackup !== true) return;
  throw new BadDataError(`Cannot use ${file.what} as a raft snapshot`, [file.fix].flat());
}

function formOf(head: string): typeof BINARY_FILES[number] | undefined {
  return BINARY_FILES.find(({ magic, offset }) => head.startsWith(magic, offset));
}

/**
 * Refuses a text that is no JSON from the beginning: each line would be at fault.
 *
 * @param head How it begins, one character for each byte.
 * @throws {UsageError} That says how to get an export.
 */
export function refuseText(head: string): void {
  const [beginning] = /\S.*/.exec(head) ?? ["{"];
  if (beginning.startsWith("{")) return;
  const bytes = Uint8Array.from(beginning, (character) => character.charCodeAt(0));
  const shown = printable(toBytes(new TextDecoder().decode(bytes).slice(0, SHOWN_MAX)));
  throw new UsageError(`Cannot import input that starts with ${shown}: expected JSON`, {
    fix: [
      "to export from raft: raft export",
      'to export from etcd: etcdctl get --prefix "" -w json, or use raft import --from-etcd ' +
      "HOST:PORT",
      "to export from Consul: consul kv export",
      'to write the keys yourself: {"KEY": "VALUE", …}',
    ],
  });
}
