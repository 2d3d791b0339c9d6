import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ChangeRunner, type ExecMode } from "../../../../src/cli/commands/watch/change_runner.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import type {
  GroupOptions,
  ProcessGroup,
  SignalName,
} from "../../../../src/base/runtime/process.ts";
import { FakeHost } from "../../fake_host.ts";
import { changeOf } from "../../fake_watches.ts";

/** A host whose programs run until the test ends them. */
class ManualHost extends FakeHost {
  readonly runs: { readonly options: GroupOptions; readonly end: (exit: number) => void }[] = [];
  readonly signals: SignalName[] = [];

  override startGroup(options: GroupOptions): ProcessGroup {
    let end = (_exit: number): void => {};
    const ended = new Promise<number>((resolve) => void (end = resolve));
    this.runs.push({ options, end });
    const signal = (name: SignalName): void => void this.signals.push(name);
    return { id: "7", ended, isAlive: () => true, otherUserProcesses: () => [], signal };
  }

  /** The key of each change for which the program ran. */
  get keys(): unknown[] {
    return this.runs.map(({ options }) => options.environment["RAFT_WATCH_KEY"]);
  }
}

const { clock } = await detectRuntime();
/** Lets pending asynchronous work run. */
const runPendingWork = () => new Promise<void>((resolve) => clock.setTimer(resolve, 1));

/** Feeds three changes to a runner, then ends the run for the first change. */
async function run(mode: ExecMode) {
  const host = new ManualHost();
  const exits: number[] = [];
  const onFailure = (exit: number): void => void exits.push(exit);
  const command = ["program"];
  const runner = new ChangeRunner({
    host,
    clock,
    command,
    variables: {},
    mode,
    withPrevious: false,
    onFailure,
    onOver: () => {},
  });
  const given = (async () => {
    for (const line of ["1 put a x", "2 put b x", "3 delete c"]) {
      await runner.handle(changeOf(line));
    }
  })();
  await runPendingWork();
  assert.deepEqual(host.keys, ["a"]);
  host.runs[0]!.end({ restart: 143, latest: 1, queue: 0 }[mode]);
  await runPendingWork();
  return { host, runner, given, exits };
}

describe("ChangeRunner", () => {
  it("passes the change to the program in variables and on standard input", async () => {
    const { host } = await run("latest");
    const { environment, input } = host.runs[1]!.options;
    const told = { KEY: "c", VALUE: "", OP: "del", REVISION: "3" };
    const variables = Object.entries(told).map(([name, value]) => [`RAFT_WATCH_${name}`, value]);
    assert.deepEqual(environment, Object.fromEntries(variables));
    const line = new TextDecoder().decode(input as Uint8Array);
    assert.equal(line, '{"op":"del","key":"c","revision":3}\n');
  });

  it("runs the program once per change, in order, in queue mode", async () => {
    const { host, runner, given, exits } = await run("queue");
    assert.deepEqual(host.keys, ["a", "b"]);
    host.runs[1]!.end(0);
    await runPendingWork();
    host.runs[2]!.end(0);
    await given;
    assert.deepEqual(host.keys, ["a", "b", "c"]);
    assert.equal((await runner.end()).exit, 0);
    assert.deepEqual(exits, []);
  });

  it("skips superseded changes in latest mode", async () => {
    const { host, runner, given } = await run("latest");
    await given;
    assert.deepEqual([host.keys, host.signals], [["a", "c"], []]);
    const end = runner.end();
    host.runs[1]!.end(0);
    assert.equal((await end).exit, 0);
  });

  it("in restart mode, stops the program when a change arrives and does not report that exit", async () => {
    const { host, exits } = await run("restart");
    assert.deepEqual([host.keys, host.signals, exits], [["a", "c"], ["SIGTERM"], []]);
  });

  it("stops the running program when it is aborted in restart mode", async () => {
    const { host, runner } = await run("restart");
    runner.abort();
    assert.deepEqual(host.signals, ["SIGTERM", "SIGTERM"]);
    const end = runner.end();
    host.runs[1]!.end(143);
    await end;
    assert.equal(host.runs.length, 2);
  });

  it("gives up if the program cannot be run", async () => {
    const { host, runner } = await run("queue");
    host.runs[1]!.end(127);
    await runPendingWork();
    assert.equal(runner.isOver, true);
    assert.equal((await runner.end()).exit, 127);
  });
});
