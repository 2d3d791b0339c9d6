import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { downNode, memberOf, statusOf } from "../fake_status.ts";
import { runVirtualLine } from "../virtual_line.ts";

/** Returns a cluster of two members, one of which applies 1,000 entries between polls. */
function busyCluster(): FakeCluster {
  const cluster = new FakeCluster();
  const members = [memberOf(1), memberOf(2)];
  cluster.onAsk = (count) => {
    const appliedIndex = 100 + 1000 * count;
    cluster.statuses = [
      statusOf({ nodeId: 1, role: "leader", members, appliedIndex }),
      statusOf({ nodeId: 2, role: "follower", members }),
    ];
  };
  return cluster;
}

const TWICE = ["--count", "2", "--interval", "100ms"];

describe("raft top", () => {
  it("prints the apply rate of each member at every refresh", async () => {
    const { output } = await runVirtualLine(["top", "-o", "json", ...TWICE], {
      cluster: busyCluster(),
    });
    const [first, second] = output.trimEnd().split("\n").map((line) => JSON.parse(line));
    assert.deepEqual([first.leader.id, first.members[0].appliedPerSecond], [1, null]);
    const [busy, idle] = second.members;
    assert.ok(busy.appliedPerSecond > 0 && busy.appliedPerSecond <= 11_000, output);
    assert.equal(idle.appliedPerSecond, 0);
    const text = await runVirtualLine(["top", ...TWICE], { cluster: busyCluster() });
    assert.equal(text.output.match(/^2 {3}127\.0\.0\.1:7248 {2}follower/gm)?.length, 2);
  });

  it("fails if no node responds at first, but survives a later outage", async () => {
    const cluster = new FakeCluster();
    cluster.onAsk = (count) => {
      if (count > 0) cluster.statuses = [downNode(1)];
    };
    const { output, exit } = await runVirtualLine(["top", "-o", "json", ...TWICE], { cluster });
    assert.equal(exit, 0);
    assert.equal(JSON.parse(output.trimEnd().split("\n")[1]!).error.code, "unreachable");
    assert.equal((await runVirtualLine("top", { cluster })).exit, 5);
  });
});

describe("a command that runs until interrupted", () => {
  it("exits after an explicit --timeout", async () => {
    for (const words of ["top", "status --watch", "events --follow"]) {
      const { exit, errors } = await runVirtualLine([...words.split(" "), "--timeout", "50ms"]);
      assert.equal(exit, 0, `${words}: ${errors}`);
    }
  });

  it("keeps running after RAFT_TIMEOUT has elapsed", async () => {
    const host = new FakeHost();
    host.environment["RAFT_TIMEOUT"] = "20ms";
    const words = ["status", "--watch", "--count", "3", "--interval", "100ms", "-o", "json"];
    const { output } = await runVirtualLine(words, { host });
    assert.equal(output.trimEnd().split("\n").length, 3);
  });
});

describe("raft status --watch", () => {
  it("is implied by --count and --interval", async () => {
    const { output } = await runVirtualLine(["status", "-o", "json", ...TWICE]);
    assert.equal(output.trimEnd().split("\n").length, 2);
  });

  it("clears the terminal before each refresh, unless TERM is dumb", async () => {
    const host = new FakeHost();
    host.standardOutput.isTerminal = true;
    const { output } = await runVirtualLine(["status", "--watch", ...TWICE], { host });
    const frames = output.split("\x1b[2J\x1b[H").slice(1);
    assert.equal(frames.length, 2);
    for (const frame of frames) assert.match(frame, /^\S+Z\ncluster .*test/);
    const plain = new FakeHost();
    plain.standardOutput.isTerminal = true;
    plain.environment["TERM"] = "dumb";
    const { output: lines } = await runVirtualLine(["status", "--watch", ...TWICE], {
      host: plain,
    });
    assert.ok(!lines.includes("\x1b"));
  });
});
