/**
 * Detects files that users mistake for a raft export or snapshot, such as archives and etcd or
 * Consul backups. Each error explains how to import the data instead.
 *
 * The `head` parameters hold the start of the file, with one character per byte.
 */
import { ETCD_DATABASE_FIX } from "../../../core/storage/directory/etcd_directory_advice.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { BadDataError } from "../../../base/errors.ts";
import { printable, toBytes } from "../../bytes_text.ts";

/** The number of leading bytes needed to recognize every format in `BINARY_FILES`. */
export const MAGIC_BYTES = 20;
/** The maximum number of input characters quoted in an error message. */
const SHOWN_MAX = 40;

const BINARY_FILES: readonly {
  readonly magic: string;
  readonly offset?: number;
  readonly what: string;
  readonly fix: string | readonly string[];
  /** True for a backup of etcd or Consul. */
  readonly isBackup?: boolean;
}[] = [
  { magic: "\x1f\x8b", what: "a gzip-compressed file", fix: "zcat FILE | raft import" },
  { magic: "\x28\xb5\x2f\xfd", what: "a zstd-compressed file", fix: "zstdcat FILE | raft import" },
  { magic: "\xfd7zXZ", what: "an xz-compressed file", fix: "xzcat FILE | raft import" },
  { magic: "BZh", what: "a bzip2-compressed file", fix: "bzcat FILE | raft import" },
  { magic: "age-encryption.org/", what: "an encrypted file", fix: "decrypt it with age -d" },
  { magic: "PK\x03\x04", what: "a zip archive", fix: "unzip -p FILE | raft import" },
  {
    // A Consul snapshot is a tar archive, which starts with the name of its first file. Most
    // snapshots are also compressed, and match the gzip entry instead.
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
    // The magic number of a bbolt database follows the header of its first page.
    magic: "\xed\xda\x0c\xed",
    offset: 16,
    what: "an etcd snapshot or database",
    fix: ETCD_DATABASE_FIX,
    isBackup: true,
  },
];

/** Rejects input for `raft import` that has a known unsupported format. */
export function refuseBinary(head: string): void {
  const file = detectBinaryFormat(head);
  if (file !== undefined) {
    throw new UsageError(`Cannot import ${file.what}`, { fix: [file.fix].flat() });
  }
}

/** Rejects an etcd or Consul backup that was passed as a raft snapshot. */
export function refuseForeignBackup(head: string): void {
  const file = detectBinaryFormat(head);
  if (file?.isBackup !== true) return;
  throw new BadDataError(`Cannot use ${file.what} as a raft snapshot`, [file.fix].flat());
}

function detectBinaryFormat(head: string): typeof BINARY_FILES[number] | undefined {
  return BINARY_FILES.find(({ magic, offset }) => head.startsWith(magic, offset));
}

/** Rejects input that does not start with a JSON object, to avoid one error per line. */
export function refuseNonJson(head: string): void {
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
