import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Creates an empty folder. Declare it with `using`, so that it is removed with its contents. */
export function temporaryFolder(): Disposable & { readonly path: string } {
  const path = mkdtempSync(join(tmpdir(), "raft-test-"));
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true }) };
}
