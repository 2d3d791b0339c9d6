/** Runs examples/cluster.sh on the compiled binary. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import process from "node:process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { needsTool } from "../kit/tools.ts";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { cleanEnvironment } from "./kit/run_raft.ts";

const script = fileURLToPath(new URL("../../examples/cluster.sh", import.meta.url));
const binary = fileURLToPath(new URL("../../dist/raft", import.meta.url));
const options = { timeout: TEST_TIMEOUT_MS, skip: needsTool("bash") };

/** Also asserts that the script leaves no process and no file behind. */
async function assertScriptExits(expected: number, interruptAt?: string): Promise<void> {
  using folder = temporaryFolder();
  // The nodes would write their backups into the folder if they inherited the setting.
  const env = {
    ...cleanEnvironment(),
    RAFT: binary,
    TMPDIR: folder.path,
    RAFT_BACKUP: folder.path,
  };
  const ports = (await findFreePorts(3)).map(String);
  const child = spawn("bash", [script, ...ports], { env, cwd: folder.path, detached: true });
  const group = -child.pid!;
  let output = "";
  child.stderr.on("data", (chunk) => output += chunk);
  child.stdout.on("data", (chunk) => {
    output += chunk;
    if (interruptAt && `${chunk}`.includes(interruptAt)) process.kill(group, "SIGINT");
  });
  const [exit] = await once(child, "close");
  assert.throws(() => process.kill(group, "SIGKILL"), { code: "ESRCH" });
  assert.deepEqual([exit, readdirSync(folder.path)], [expected, []], output);
}

describe("examples/cluster.sh", () => {
  it("passes its own checks, and cleans up", options, () => assertScriptExits(0));

  it("cleans up after Ctrl-C", options, () => assertScriptExits(130, "== Compare"));

  it("passes shellcheck", { skip: needsTool("shellcheck") }, () => {
    const { stdout, status } = spawnSync("shellcheck", [script], { encoding: "utf8" });
    assert.deepEqual([stdout, status], ["", 0]);
  });
});
