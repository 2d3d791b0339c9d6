import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { toolsPath } from "../../scripts/bench/repository.ts";

describe("scripts/bundle_sqlite.ts", () => {
  it("finds that the bundled program matches its sources", () => {
    const script = fileURLToPath(new URL("../../scripts/bundle_sqlite.ts", import.meta.url));
    execFileSync(join(toolsPath, "bun"), [script, "--check"]);
  });
});
