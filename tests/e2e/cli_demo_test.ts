import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, before, describe, it } from "node:test";
import { needsTool } from "../kit/tools.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { documentOf, raftCommand, resultOf, startRaft, timeoutVariables } from "./kit/run_raft.ts";

const skip = process.platform === "linux" ? needsTool("script") : "needs script(1) of Linux";

/** The pids of the nodes that a demo with this TMPDIR started, read from /proc. */
function nodesIn(directory: string): number[] {
  if (!existsSync("/proc/self/cmdline")) return [];
  return readdirSync("/proc").filter((name) => /^\d+$/.test(name)).map(Number).filter((pid) => {
    try {
      const command = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
      return command[1] === "start" && command.some((word) => word.startsWith(directory));
    } catch {
      return false;
    }
  });
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

describe("raft demo", () => {
  let directory: string;
  const children: OwnProcess[] = [];

  /** Reserved ports, because two demos that start together may pick the same free ones. */
  let place: readonly string[] = [];

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "raft-e2e-demo-"));
    // The ports of a demo's nodes are 10 apart.
    place = ["--port", String((await findFreePorts(40))[0])];
  });

  after(async () => {
    await Promise.all(children.map((child) => child.kill()));
    rmSync(directory, { recursive: true, force: true });
  });

  function start(command: readonly string[], words: readonly string[]): OwnProcess {
    const environment = {
      TMPDIR: directory,
      HOME: directory,
      RAFT_ENDPOINTS: "127.0.0.1:1",
      ...timeoutVariables,
    };
    const child = startRaft(words, { command, environment });
    children.push(child);
    return child;
  }

  function demo(words: readonly string[]): OwnProcess {
    return start(raftCommand, ["demo", ...place, ...words]);
  }

  function waitForNodes(count: number): Promise<number[]> {
    return eventually({
      what: `${count} nodes`,
      look: () => {
        const pids = nodesIn(directory);
        return pids.length === count ? pids : null;
      },
    });
  }

  it("shows the witness become active and then idle again with --witness", async () => {
    const words = ["--witness", "--tls", "--headless", "-o", "json"];
    const { ok, steps } = documentOf(await resultOf(demo(words), ["demo", ...words]));
    assert.equal(ok, true);
    const names = steps.map(({ name }: { name: string }) => name).join(", ");
    assert.match(names, /witness, .*crash, fail over, stand in, nothing lost, restart, rest, /);
  });

  it("runs every step, exits with code 0 and leaves nothing behind", async () => {
    const words = ["--headless", "-o", "json"];
    const { ok, nodes, steps } = documentOf(await resultOf(demo(words), ["demo", ...words]));
    assert.equal(ok, true);
    assert.equal(nodes.length, 3);
    assert.deepEqual(
      steps.map(({ name }: { name: string }) => name),
      [
        ...["start", "elect", "write", "read", "crash", "fail over", "nothing lost", "restart"],
        ...["hand over", "grow", "read", "shrink"],
      ],
    );
    assert.deepEqual(nodesIn(directory), []);
    assert.deepEqual(readdirSync(directory), []);
  });

  it("cleans up when it is interrupted", async () => {
    const child = demo(["--headless"]);
    const pids = await waitForNodes(3);
    child.signal("SIGINT");
    assert.notEqual((await child.ended).code, 0);
    assert.deepEqual(pids.filter(isAlive), []);
    assert.deepEqual(readdirSync(directory), []);
  });

  it("leaves nothing behind when it is killed, not even a paused node", async () => {
    const child = demo(["--headless"]);
    // After the election, the demo's cleanup process knows all nodes. Earlier it may not.
    const hasLeader = () => {
      const output = Buffer.concat(child.output.stdout);
      assert.ok(child.isRunning, `The demo exited with output:\n${output}`);
      return output.includes("2. elect") || null;
    };
    await eventually({ what: "the nodes of the demo to have a leader", look: hasLeader });
    // Pause the demo so that it does not kill or start nodes meanwhile.
    child.signal("SIGSTOP");
    const pids = nodesIn(directory);
    assert.ok(pids.length > 0);
    process.kill(pids[0]!, "SIGSTOP");
    await child.kill();
    await eventually({ what: "its nodes to end", look: () => !pids.some(isAlive) || null });
    const isEmpty = (): true | null => readdirSync(directory).length === 0 || null;
    await eventually({ what: "its folder to go", look: isEmpty });
  });

  it("runs a script, then shows a prompt, and keeps files with --keep", { skip }, async () => {
    const keep = join(directory, "kept");
    const script = join(directory, "script");
    writeFileSync(script, "put greeting 'hello, script'\npause 3\nresume 3\n");
    const words = ["demo", ...place, "--keep", keep, "--script", script];
    const line = [...raftCommand, ...words].join(" ");
    const terminal = start(["script", "-qec", line, "/dev/null"], []);
    let hasEnded = false;
    void terminal.ended.then(() => hasEnded = true);
    let seen = 0;
    const shown = async (text: string): Promise<void> => {
      const look = (): number | null => {
        const output = Buffer.concat(terminal.output.stdout);
        const place = output.indexOf(text, seen);
        assert.ok(place >= 0 || !hasEnded, `The demo exited with output:\n${output}`);
        return place < 0 ? null : place + text.length;
      };
      seen = await eventually({ what: `"${text}"`, look });
    };
    await shown("node 3 has resumed");
    const dialogue = [
      ["stops the demo and deletes", ""],
      ["Watch it live: http://", ""],
      ["raft> ", "link\r"],
      ["Watch it live: http://", "get greeting\r"],
      ["hello, script", "iso"],
      ["iso", "\t"],
      ["late ", "2\r"],
      ["node 2 is cut off from the others", "health\r"],
      ["in this demo: node 2 is cut off from the others; undo this with", "kill 1 3\r"],
      ["no quorum (", "pause 2\r"],
      ["node 2 is paused", "\x03"],
    ] as const;
    for (const [text, typed] of dialogue) {
      await shown(text);
      terminal.write(typed);
    }
    assert.equal((await terminal.ended).code, 0);
    assert.deepEqual(nodesIn(directory), []);
    assert.ok(readdirSync(keep).includes("1.log"));
  });
});
