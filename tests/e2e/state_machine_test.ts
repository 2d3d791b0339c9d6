/** Tests user-written state machines that the binary imports. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { findFreePorts } from "./kit/free_ports.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, describeRun, runRaft, type RunResult, startRaft } from "./kit/run_raft.ts";
import { Workbench } from "./kit/workbench.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** Imports a type, a sibling file and a package. */
const BANK = `import type { StateMachine } from "raft";
import accounts from "./accounts.ts";
import { holiday } from "calendar";
export default (): StateMachine => holiday ? null! : accounts.create();`;

const DEPOSIT = '{"deposit":{"to":"ann","amount":10}}';
const transferOf = (amount: number): string =>
  `{"transfer":{"from":"ann","to":"bob","amount":${amount}}}`;

describe("raft start --state-machine", () => {
  let bench: Workbench;
  let address: string;

  beforeEach(async () => {
    bench = new Workbench();
    address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    copyFileSync(join(root, "examples/accounts.ts"), bench.path("accounts.ts"));
    writeFileSync(bench.path("bank.ts"), BANK);
    const calendar = bench.path("node_modules/calendar");
    mkdirSync(calendar, { recursive: true });
    symlinkSync(join(root, "node_modules/zod"), bench.path("node_modules/zod"));
    writeFileSync(join(calendar, "package.json"), '{"main":"./days.js"}');
    writeFileSync(join(calendar, "days.js"), "exports.holiday = false;");
  });

  afterEach(() => bench.dispose());

  const raft = (...args: string[]): Promise<RunResult> => runRaft([...args, "-e", address]);

  async function start(file: string): Promise<OwnProcess> {
    const args = ["--id", "1", "--data", "data", "--listen", address, "--bootstrap"];
    const node = bench.start("node", [...args, "--state-machine", file]);
    const waited = await raft("wait", "leader");
    assert.equal(waited.exit, 0, describeRun(waited) + bench.log("node"));
    return node;
  }

  it("runs a TypeScript state machine with imports, and keeps its state", async () => {
    const first = await start("accounts.ts");
    assert.equal((await raft("propose", DEPOSIT)).stdout, '{"result":10}');
    assert.match((await raft("propose", transferOf(11))).stdout, /^\{"error":/);
    assertExit(await raft("propose", "everything"), 2);
    assert.match((await raft("put", "a", "1")).stderr, /not the key-value store: use raft propose/);
    const alternatives = [["get a", /raft query/], ["quota set 1GiB", /in your code/]] as const;
    for (const [line, advice] of alternatives) {
      const refused = await raft(...line.split(" "));
      assertExit(refused, 10);
      assert.match(refused.stderr, advice);
    }
    assertExit(await raft("snapshot", "trigger"), 0);
    assert.equal((await raft("propose", transferOf(3))).stdout, "{}");
    await first.kill();
    const args = ["start", "--id", "1", "--data", bench.path("data"), "--listen", address];
    const forgetful = await runRaft(args);
    assertExit(forgetful, 2);
    assert.match(forgetful.stderr, /start the node as before: --state-machine accounts\.ts/);
    await start("bank.ts");
    assert.equal((await raft("query", '{"balance":"ann"}')).stdout, '{"result":7}');
    assertExit(await raft("health"), 0);
    assert.match((await raft("status")).stdout, /\+bank\.[0-9a-f]{8}\n/);
  });

  it("provides raft/client, with the same classes as raft", async () => {
    const text = 'import { RaftError } from "raft";\n' +
      'import { defineStateMachine, HandlerError } from "raft/client";\n' +
      'export default defineStateMachine({}).query("same", () => new HandlerError("") instanceof RaftError);';
    writeFileSync(bench.path("light.ts"), text);
    await start("light.ts");
    assert.equal((await raft("query", '{"same":null}')).stdout, '{"result":true}');
  });

  it("reports where apply threw, and that the command will be replayed", async () => {
    const text = 'import accounts from "./accounts.ts";\n' +
      'export default Object.assign(accounts(), { apply(): never { throw new Error("rust"); } });';
    writeFileSync(bench.path("rusty.ts"), text);
    const node = await start("rusty.ts");
    // No node survives to report the outcome, so this command would keep retrying.
    const proposal = startRaft(["propose", DEPOSIT, "-e", address]);
    assert.deepEqual(await node.ended, { code: 1, signal: null });
    await proposal.kill();
    const log = bench.log("node");
    assert.match(log, /the state machine rusty\.ts failed: Cannot apply entry \d+: rust/);
    assert.match(log, /why: {2}at apply \(.*rusty\.ts:2:/);
    assert.match(log, /replayed at every start: change apply/);
  });

  it("logs a TypeError of a typed handler, and gives typed advice after its removal", async () => {
    const head = 'import { defineStateMachine } from "raft"; export default defineStateMachine({})';
    writeFileSync(bench.path("typed.ts"), `${head}.command("renew", (state) => state.plan.cents);`);
    const node = await start("typed.ts");
    await raft("propose", '{"renew":null}');
    await node.kill();
    assert.match(bench.log("node"), /WARN.*typed\.ts:1/);
    writeFileSync(bench.path("typed.ts"), head);
    const args = ["--id", "1", "--listen", address, "--state-machine", "typed.ts"];
    await bench.start("edited", ["--data", "data", ...args]).ended;
    assert.match(bench.log("edited"), /\.version\(2\).*restore a command/s);
    assert.doesNotMatch(bench.log("edited"), /apply\(\)|refusal|machineVersions/);
  });

  it("reports syntax errors and missing packages, methods or files", async () => {
    const args = ["start", "--id", "1", "--bootstrap", "--listen", address, "--state-machine"];
    const refuse = async (text: string): Promise<string> => {
      writeFileSync(bench.path("wrong.ts"), text);
      const answer = await runRaft([...args, "wrong.ts"], { folder: bench.folder });
      assertExit(answer, 2);
      return answer.stderr;
    };
    assert.match(await refuse("export default class {\n  apply( }"), /why: {2}.*wrong\.ts:2:\d+/);
    assert.match(
      await refuse('import "left-pad";'),
      /state machine's directory: npm install left-pad/,
    );
    assert.match(await refuse("export default class {}"), /it has no apply\(\)/);
    assertExit(await runRaft([...args, "none.ts"], { folder: bench.folder }), 3);
  });
});
