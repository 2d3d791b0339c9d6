import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

describe("config show", () => {
  const show = (environment: Record<string, string>, ...words: string[]) => {
    const host = new FakeHost();
    host.environment = environment;
    return runLine(["config", "show", ...words], { host });
  };

  it("prints JSON that is a valid configuration file", async () => {
    const { output } = await show({ RAFT_ID: "3", RAFT_LEASE_READS: "true" }, "-o", "json");
    const host = new FakeHost();
    host.files.set("raft.json", output);
    const checked = await runLine("config check raft.json -o json", { host });
    assert.equal(checked.exit, 0, checked.errors);
    assert.ok(JSON.parse(checked.output).settings.includes("leaseReads"));
  });

  it("lists each setting once, even if a command has a flag of the same name", async () => {
    const { output } = await show({ RAFT_CLUSTER: "prod" });
    const names = output.trimEnd().split("\n").map((line) => line.split(" ")[0]);
    assert.deepEqual(names, [...new Set(names)]);
    assert.match(output, /^cluster +prod$/m);
  });

  it("reports each value that raft start would reject", async () => {
    const { exit, errors } = await show({ RAFT_HEARTBEAT: "1", RAFT_READY: "soon" });
    assert.equal(exit, 0);
    assert.match(
      errors,
      /start would reject these settings: RAFT_HEARTBEAT: .*the unit is missing/,
    );
    assert.match(
      errors,
      /start would reject these settings: RAFT_READY: .*expected one of listening/,
    );
  });

  it("shows a value of the wrong type as it was written", async () => {
    const host = new FakeHost();
    host.files.set("raft.json", '{"peers":{"1":"a:1"}}');
    const { output } = await runLine("config show --config raft.json", { host });
    assert.match(output, /^peers +\{"1":"a:1"\}$/m);
  });

  it("reports settings that conflict with each other only if a node id is set, that is, if the settings describe a node", async () => {
    const timers = { RAFT_HEARTBEAT: "1s", RAFT_DATA: "no/such/directory" };
    assert.equal((await show(timers)).errors, "");
    const { errors } = await show({ ...timers, RAFT_ID: "1" });
    assert.match(errors, /Cannot use --election-timeout 1000ms with --heartbeat 1000ms/);
  });
});

describe("config check", () => {
  it("reads standard input, and reports conflicting settings", async () => {
    const host = new FakeHost();
    const text = '{"id":1,"bootstrap":true,"peers":"1=a:1","data":"no/such/directory"}';
    host.standardInput.bytes = new TextEncoder().encode(text);
    const { exit, output, errors } = await runLine("config check -", { host });
    assert.equal(exit, 0);
    assert.equal(output, "standard input: 4 settings, each valid on its own\n");
    assert.match(
      errors,
      /would reject this file without further settings: Cannot use --bootstrap together with/,
    );
  });

  it("reports the expected format for a value of the wrong type", async () => {
    const host = new FakeHost();
    host.files.set("raft.json", '{"peers":{"1":"a:1"}}');
    const { exit, errors } = await runLine("config check raft.json", { host });
    assert.equal(exit, 2);
    assert.match(errors, /peers: Cannot use \{"1":"a:1"\} here: expected 1=H:P,2=H:P,…/);
  });
});
