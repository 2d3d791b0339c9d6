import { basename, dirname } from "node:path";
import { runTool } from "./run_tool.ts";

/**
 * Packs a folder into a reproducible archive. The entries are sorted by name, belong to root, and
 * have the commit time.
 */
export function packFolder(
  folder: string,
  { archive, epochSeconds }: { readonly archive: string; readonly epochSeconds: number },
): void {
  const cwd = dirname(folder);
  runTool([
    ...["tar", "--create", "--format=ustar", "--sort=name", `--mtime=@${epochSeconds}`],
    ...["--owner=root:0", "--group=root:0", "--mode=u=rwX,go=rX"],
    ...["--use-compress-program=gzip -n", "--file", archive, basename(folder)],
  ], { cwd, epochSeconds });
}
