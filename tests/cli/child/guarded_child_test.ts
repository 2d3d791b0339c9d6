/** Tests what a locked command inherits through its supervisor. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import process from "node:process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../../kit/runtime_command.ts";
import { needsLinux, needsTool } from "../../kit/tools.ts";

const program = runtimeCommand(fileURLToPath(new URL("guarded_program.ts", import.meta.url)));
const isBun = "bun" in process.versions;
const isNode = !isBun && !("deno" in process.versions);

/** Runs a bash script in which `$LOCK` stands for `raft lock NAME`. Returns its code and output. */
function run(script: string, shell = ["bash", "-c"]): [number | null, string] {
  const env = { ...process.env, LOCK: `${program.join(" ")} name`, SHELL: "bash" };
  const options = { encoding: "utf8", env, timeout: 30_000 } as const;
  const ran = spawnSync(shell[0]!, [...shell.slice(1), script], options);
  return [ran.status, (ran.stdout + ran.stderr).trim()];
}

/** Sends SIGHUP to the main process, the supervisor and itself. */
const HANG_UP = `sh -c 'kill -HUP $MAIN_PID $PPID $$; echo survived'`;

describe("a guarded command", () => {
  it("reads the descriptors that its arguments name", { skip: needsTool("bash") }, () => {
    const script = "$LOCK -- cat <(echo a) /dev/fd/3 3< <(echo b)";
    assert.deepEqual(run(script), [0, "a\nb"]);
  });

  it("receives a hangup that is not ignored", { skip: needsTool("bash") }, () => {
    assert.equal(run("$LOCK -- sh -c 'kill -HUP $MAIN_PID; exec sleep 20'")[0], 129);
  });

  it(
    "leaves no descendant running if its supervisor is killed",
    { skip: needsLinux("bash") },
    () => {
      // The descendant waits until the supervisor has reaped the command.
      const descendant =
        "while kill -0 $$; do sleep 0.05; done; kill -KILL $PPID; sleep 5; echo alive";
      assert.deepEqual(run(`$LOCK -- sh -c '(${descendant}) 2>&- &'`), [125, ""]);
    },
  );

  // On the other runtimes, only the named descriptors are passed on.
  if (isBun) {
    it("inherits every descriptor, and no other", { skip: needsLinux("bash") }, () => {
      const command = `sh -c 'cat <&4 >&3; ls /proc/$$/fd; env | grep _RAFT_' 3>&1 4<<<text 90<&0`;
      assert.deepEqual(run(`$LOCK -- ${command}`), run(command));
    });

    it("inherits no descriptor of the runtime that an argument names", {
      skip: needsLinux("bash"),
    }, () => {
      const command = "sh -c 'ls /proc/$$/fd' /dev/fd/3 /dev/fd/4 https://host/fd/5 3<&- 4<&- 5<&-";
      assert.deepEqual(run(`$LOCK -- ${command}`), run(command));
    });

    it("starts despite a descriptor at or above the limit", { skip: needsLinux("bash") }, () => {
      const limit = "exec 250<&0 252<&0 255<&0 300<&0; ulimit -n 256";
      assert.deepEqual(run(`${limit}; $LOCK -- cat <(echo a)`), [0, "a"]);
    });
  }

  // Node resets an ignored signal before any script runs.
  if (isNode) return;

  it("survives a hangup under nohup", { skip: needsTool("bash", "nohup") }, () => {
    assert.deepEqual(run(`nohup $LOCK -- ${HANG_UP}`), [0, "survived"]);
  });

  it("keeps the terminal if it ignores a hangup", { skip: needsLinux("bash", "script") }, () => {
    const script = `trap '' HUP; $LOCK -- ${HANG_UP}`;
    assert.deepEqual(run(script, ["script", "/dev/null", "-eqc"]), [0, "survived"]);
  });
});
