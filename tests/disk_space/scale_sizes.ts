/**
 * A plugin for Bun that divides every size of the disk policy by `SCALE`, so that a simulated disk of
 * 600 MiB needs only 19 MiB. It must load before any module of `src`.
 */
import { readFileSync } from "node:fs";
import { SCALE } from "./scale.ts";

/** The constants of each file. */
const SIZES: Record<string, string> = {
  "base/limits.ts": "SEGMENT_BYTES_DEFAULT SNAPSHOT_BYTES_LARGE SNAPSHOT_BYTES_APART_MIN " +
    "SNAPSHOT_BYTES_DEFAULT TRAILING_BYTES_DEFAULT SNAPSHOT_UNSYNCED_BYTES_MAX UNIT_BYTES_MAX " +
    "UNCOMMITTED_BYTES_MAX APPEND_BYTES_MAX INFLIGHT_BYTES_MAX SPACE_CHECK_BYTES " +
    "STATE_FREE_BYTES_MIN SPACE_RESERVE_BYTES SCRATCH_BYTES_MIN FAILED_SNAPSHOT_MARGIN_BYTES " +
    "READER_MARGIN_BYTES REBUILD_MARGIN_BYTES STATEMENT_FREE_BYTES_MIN LOG_GROWTH_BYTES_MAX " +
    "DATABASE_RESERVE_BYTES",
  "leader/database_capacity.ts": "SMALL_CHANGE_PAGES",
  "transport/tcp_transport.ts": "ACK_BYTES",
  "leader/open_database.ts": "CHECKPOINT_BYTES BLOCKED_WAL_BYTES_MIN",
  "sqlite/child_limits.ts": "WAL_FILE_BYTES_MAX",
  "sql/sql_machine.ts": "PENDING_CHANGE_BYTES_MIN",
  "protocol/sql_limits.ts": "IMPORT_CHUNK_BYTES",
  "pages/page_change.ts": "PART_PAGES_MAX",
  "pages/page_slices.ts": "SLICE_PAGES",
  "pages/page_files.ts": "LARGE_FLUSH_BYTES",
  "pages/flush_lag.ts": "FLUSH_PAGES LARGE_CHANGE_PAGES",
  "pages/page_journal.ts": "MEMORY_PAGES_MAX MOVED_PAGES_MAX slotsKept",
  "pages/file_syncs.ts": "JOURNAL_SYNC_BYTES DATABASE_SYNC_BYTES",
  "driver/history_discard.ts": "HISTORY_BYTES_MIN",
  "key_value/history_commands.ts": "TEMPORARY_BYTES_BASE",
};

interface Build {
  onLoad(options: { filter: RegExp }, load: (file: { path: string }) => unknown): void;
}

declare const Bun: { plugin(plugin: { name: string; setup(build: Build): void }): void };

function scaled(path: string, names: readonly string[]): string {
  let text = readFileSync(path, "utf8");
  for (const name of names) {
    const definition = new RegExp(`( ${name}(?:: number)? = )([^;]+);`);
    if (!definition.test(text)) throw new Error(`"${path}" does not define ${name}`);
    text = text.replace(definition, `$1($2) / ${SCALE};`);
  }
  return text;
}

Bun.plugin({
  name: "scale sizes",
  setup(build) {
    for (const [file, names] of Object.entries(SIZES)) {
      const filter = new RegExp(`src.*${file.replace("/", "[\\\\/]")}$`);
      const load = ({ path }: { path: string }) => scaled(path, names.split(" "));
      build.onLoad({ filter }, (file) => ({ contents: load(file), loader: "ts" }));
    }
  },
});
