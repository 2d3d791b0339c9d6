/** Checks the page machine's files without changing them. Their node may be running. */
import { isSameBytes } from "../../../base/bytes.ts";
import { readBytes } from "../../../base/runtime/read_bytes.ts";
import { FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { MachineFiles } from "../../../core/storage/directory/machine_files.ts";
import type { Problem } from "../../../core/storage/problem.ts";
import { PageAssertions } from "./page_assertions.ts";
import { PageFiles } from "./page_files.ts";
import { SLICE_PAGES } from "./page_slices.ts";
import { decodeRecord } from "./page_state.ts";

export async function verifyPageFiles({ files, clock }: Runtime, path: string): Promise<Problem[]> {
  const machine = new MachineFiles(files, path);
  const context = { files, clock, dataPath: machine.path, async save() {}, reportDamage() {} };
  const readRecord = (): Promise<Uint8Array> => readBytes(files, `${machine.path}/record`);
  for (let at = 1; await machine.isComplete();) {
    let record: Uint8Array = new Uint8Array();
    let pages: PageFiles | undefined;
    try {
      const { state } = decodeRecord(record = await readRecord());
      pages = await PageFiles.open(context, new PageAssertions(), { mode: "read" });
      pages.journal.adopt(state.dirtyPages);
      for (; at <= state.pageCount; at += SLICE_PAGES) pages.readSlice(at, state);
      break;
    } catch (error) {
      // A running node replaces the record before it overwrites a page. Continue with the new one.
      const latest = await readRecord().catch(() => new Uint8Array());
      if (!isSameBytes(record, latest) || !await machine.isComplete()) continue;
      const problem = { segment: "machine_state", offset: 0, message: (error as Error).message };
      return error instanceof FileError && error.code !== "ENOENT"
        ? [{ ...problem, kind: "unreadable", code: error.code }]
        : [{ ...problem, kind: "bad_database", isHarmless: true }];
    } finally {
      await pages?.close();
    }
  }
  return [];
}
