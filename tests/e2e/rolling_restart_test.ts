/** Runs ops/rolling.sh into failures, on the machines of the guides. The guides cover its success. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { describe, it } from "node:test";
import { NOTE_CODES } from "../../src/base/note_codes.ts";
import { STORAGE_FAULTS } from "../../src/client/health/tolerance.ts";
import { DERIVED_CODES } from "../../src/wire/messages/health_verdict.ts";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { needsTool } from "../kit/tools.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { GuideMachines, needsNamespaces } from "./kit/guides/guide_machines.ts";
import { WORKSTATION } from "./kit/guides/guide_page.ts";

const NODES = ["node1", "node2", "node3"];
const options = { skip: needsNamespaces(), timeout: TEST_TIMEOUT_MS };

/** Runs a command on the workstation, checks its exit code, and returns its output. */
type Run = (command: string, exit?: number) => Promise<string>;

async function withCluster(test: (run: Run) => Promise<void>): Promise<void> {
  using folder = temporaryFolder();
  const machines = new GuideMachines(folder.path, [WORKSTATION, ...NODES]);
  const run: Run = async (command, exit = 0) => {
    const outcome = await machines.run(WORKSTATION, command);
    assert.equal(outcome.exit, exit, `${command}\n${outcome.output}`);
    return outcome.output;
  };
  try {
    await run(`start_cluster && export RAFT_ENDPOINTS=${NODES.join(",")}`);
    await test(run);
  } finally {
    await machines.close();
  }
}

/** The process id of a node, which changes at each restart. */
function processOf(run: Run, id: number): Promise<string> {
  return run(`ssh node${id} cat /var/lib/raft.pid`);
}

/**
 * Runs the script with stand-ins for raft and ssh. Health reports the finding `code` for the nodes
 * `broken`, and for `brokenAfter` after the first restart.
 */
function runWithFinding(code: string, ids: string[], broken: number[], brokenAfter: number[]) {
  using folder = temporaryFolder();
  const write = (name: string, text: string) =>
    writeFileSync(`${folder.path}/${name}`, text, { mode: 0o755 });
  const health = (nodes: number[]) =>
    JSON.stringify({ findings: nodes.length === 0 ? [] : [{ code, nodes }] });
  write("health", health(broken));
  write("later", health(brokenAfter));
  write("restarted", "");
  const start = `#!/bin/sh\ncd '${folder.path}'\n`;
  const members = "printf '1 a:1 yes\\n2 b:1 yes\\n3 c:1 yes\\n'";
  write("raft", `${start}case $1 in health) cat health ;; member) ${members} ;; esac`);
  write("ssh", `${start}[ "$3" = true ] || { printf $2 >> restarted; cp later health; }`);
  const env = { ...process.env, PATH: `${folder.path}:${process.env["PATH"]}` };
  const { status } = spawnSync("sh", ["ops/rolling.sh", "--timeout", "1s", ...ids], { env });
  return [status, readFileSync(`${folder.path}/restarted`, "utf8")];
}

/** Returns the patterns for health codes in the script's two lists. */
function listedCodes(): string[] {
  const lists = readFileSync("ops/rolling.sh", "utf8").matchAll(
    /^(?:OUT_OF_SERVICE|BROKEN)=.(.*).$/gm,
  );
  return [...lists].flatMap(([, list]) => list!.split("|")).filter((code) => !code.startsWith("$"));
}

describe("ops/rolling.sh", () => {
  it("lists only existing health codes, and each fault that lowers the failures tolerated", () => {
    const listed = listedCodes();
    const codes = [...DERIVED_CODES, ...NOTE_CODES];
    const unknown = listed.filter((one) => !codes.some((code) => RegExp(`^${one}$`).test(code)));
    assert.deepEqual(unknown, []);
    const faults = [...STORAGE_FAULTS, "stuck", "state_divergence", "apply_behind"];
    assert.deepEqual(faults.filter((code) => !listed.includes(code)), []);
  });

  it("restarts no node while another has lost its directory", { skip: needsTool("sh") }, () => {
    assert.deepEqual(runWithFinding("data_directory_lost", ["1"], [2], []), [4, ""]);
  });

  it("repairs stuck nodes, but stops if a restart leaves one", { skip: needsTool("sh") }, () => {
    assert.deepEqual(runWithFinding("stuck", ["1", "2"], [], [1]), [4, "a"]);
    assert.deepEqual(runWithFinding("stuck", ["1"], [2, 3], []), [4, ""]);
    assert.deepEqual(runWithFinding("stuck", ["2"], [1, 2, 3], [1, 3]), [0, "b"]);
  });

  it("ends a restart command that exceeds the timeout", { skip: needsTool("sh") }, () => {
    using folder = temporaryFolder();
    const standIns = {
      raft: `case $1 in health) echo '{"findings":[]}' ;; member) echo 1 a:1 yes ;; esac`,
      ssh: '[ "$3" = true ] || exec sleep 600',
    };
    for (const [name, script] of Object.entries(standIns)) {
      writeFileSync(`${folder.path}/${name}`, `#!/bin/sh\n${script}`, { mode: 0o755 });
    }
    const env = { ...process.env, PATH: `${folder.path}:${process.env["PATH"]}` };
    // This call returns only after ssh has closed its output.
    const options = { env, encoding: "utf8", timeout: 30_000 } as const;
    const ran = spawnSync("sh", ["ops/rolling.sh", "--timeout", "1s", "1"], options);
    assert.deepEqual([ran.error, ran.status], [undefined, 4]);
    assert.match(ran.stderr, /raft undrain 1/);
  });

  it("restarts no second node after a failure, also in a new run", options, () => {
    return withCluster(async (run) => {
      const before = await processOf(run, 2);
      await run("ops/rolling.sh 2 7", 1);
      await run("ops/rolling.sh 2 3=nowhere", 1);

      const failed = await run("ops/rolling.sh --command 'systemctl stop raft; exit 9' 3 2", 9);
      assert.match(failed, /: 3 2\n$/, "The report ends with the remaining nodes");
      // Node 3 is first down, and then running but still drained.
      await run("ops/rolling.sh --timeout 1s 2", 4);
      await run("ssh node3 systemctl start raft && raft wait healthy");
      await run("ops/rolling.sh --timeout 1s 2", 4);
      assert.equal(await processOf(run, 2), before);

      await run("ssh node3 systemctl stop raft && ops/rolling.sh 3 2");
      assert.notEqual(await processOf(run, 2), before);
      await run("raft wait healthy --voters 3");
    });
  });

  it("waits for a node that returns late, and gives a standby no vote", options, () => {
    return withCluster(async (run) => {
      await run("raft member demote 3");
      const before = await processOf(run, 2);
      // The command succeeds, but leaves node 3 stopped.
      const command = "systemctl stop raft; [ $(hostname) = node3 ] || systemctl start raft";
      await run(`ops/rolling.sh --command '${command}' 3=node3 2 > out.txt 2>&1 & script=$!`);
      await run("until grep -q member_down out.txt || ! kill -0 $script; do sleep 0.1; done");
      assert.equal(await processOf(run, 2), before);

      await run("ssh node3 systemctl start raft && wait $script || ! cat out.txt");
      assert.notEqual(await processOf(run, 2), before);
      await run("raft wait healthy --voters 2");
    });
  });

  it("rejects invalid arguments", { skip: needsTool("sh") }, () => {
    for (const args of [[], ["node1"], ["--timeout", "10", "1"], ["1", "--command"]]) {
      assert.equal(spawnSync("sh", ["ops/rolling.sh", ...args]).status, 2, args.join(" "));
    }
  });

  it("passes shellcheck", { skip: needsTool("shellcheck") }, () => {
    const { stdout, status } = spawnSync("shellcheck", ["ops/rolling.sh"], { encoding: "utf8" });
    assert.deepEqual([stdout, status], ["", 0]);
  });
});
