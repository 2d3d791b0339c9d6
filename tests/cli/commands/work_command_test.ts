import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import { AdviceWorld, TYPED } from "../cluster/advice_world.ts";
import { textOf } from "../line_world.ts";
import { nodeAddress } from "../node_lines.ts";

const HOUR_MS = 3_600_000;

/** Handlers throw until the command `repair`. The effect `mail` fails or hangs on request. */
function billing(calls: string[]) {
  return defineStateMachine({ isRepaired: false, done: [] as string[] })
    .effect("mail", z.string(), (to, { signal }) => {
      calls.push(to);
      if (to === "down") throw new Error("The receiver is down");
      if (to === "slow") return new Promise(() => signal.onabort = () => calls.push("aborted"));
    }, {
      backoffMs: HOUR_MS,
      outcome: (state, { input }) => {
        if (!state.isRepaired) throw new Error(`Cannot record ${input}`);
        state.done.push(input);
      },
    })
    .command("renew", z.string(), (state, name) => {
      if (!state.isRepaired) throw new Error(`Cannot renew ${name}`);
      state.done.push(name);
    })
    .command("plan", z.tuple([z.array(z.string()), z.number()]), (_, [names, afterMs], context) => {
      for (const name of names) context.schedule.renew(name, { key: name.slice(0, 20), afterMs });
    })
    .command("send", z.string(), (_, to, { effects }) => void effects.mail(to))
    .command("repair", (state) => void (state.isRepaired = true));
}

class WorkWorld extends AdviceWorld {
  readonly calls: string[] = [];

  static async open(count = 1, flags = ""): Promise<WorkWorld> {
    const world = new WorkWorld();
    for (const id of [1, 2, 3]) world.definitions.set(id, billing(world.calls) as never);
    await world.form(count, `${TYPED} ${flags}`);
    return world;
  }

  /** Applies a command, and lets the work that is due run. */
  async send(name: string, input: unknown = null): Promise<void> {
    textOf(await this.run(["propose", JSON.stringify({ [name]: input })]), 0);
    await this.pass(500);
  }

  async list(flags = ""): Promise<string[]> {
    const { items } = await this.document(`work ls ${flags}`.trim());
    return items.map(({ kind, state, input, attempts }: Record<string, string>) =>
      `${kind} ${JSON.parse(input!)} ${state} ${attempts}`
    );
  }

  async done(): Promise<string[]> {
    await this.pass(500);
    return (await this.document("export")).state.done;
  }

  async idOf(flags: string): Promise<string> {
    return (await this.document(`work ls ${flags}`)).items[0].id;
  }
}

async function busyWorld(): Promise<WorkWorld> {
  const world = await WorkWorld.open();
  await world.send("plan", [["ada", "bob"], 0]);
  await world.send("plan", [["eve"], HOUR_MS]);
  for (const to of ["sent", "down", "slow"]) await world.send("send", to);
  return world;
}

describe("raft work ls", () => {
  it("lists failed, pending and running work with inputs, attempts and errors", async () => {
    const world = await busyWorld();
    const failed = ["timer ada failed 1", "timer bob failed 1", "effect sent failed 1"];
    const effects = ["effect down pending 1", "effect slow running 1"];
    const all = [...failed, ...effects, "timer eve pending 0"];
    assert.deepEqual(await world.list(), all);
    for (let skip = 1; skip <= all.length + 1; skip += 1) {
      assert.deepEqual(await world.list(`--skip ${skip}`), all.slice(skip));
      assert.equal((await world.document(`work ls --skip ${skip}`)).total, all.length);
    }
    assert.deepEqual(await world.list("--state failed"), failed);
    assert.deepEqual(await world.list("--name mail --skip 1"), effects);
    const text = await world.exec("work ls");
    for (const error of ["renew ada", "record sent", "receiver is down"]) {
      assert.ok(text.includes(error), text);
    }
    assert.deepEqual(await world.list(await world.idOf("--state running")), [effects[1]]);
    await world.exec("work ls no-such-id", 3);
  });

  it("reports that the nodes are stuck, as a query does", async () => {
    const world = await WorkWorld.open(3);
    await world.send("plan", [["ada"], 2_000]);
    for (const id of [1, 2, 3]) {
      const { runtime } = world.host(id);
      let count = 0;
      // The leader's first batch stamps the timer's command.
      runtime!.clock.runWithLimit = (
        work,
      ) => (work(), id > 1 || ++count > 1 ? { cpuMs: 3e4 } : null);
    }
    await world.pass(5_000);
    for (const line of ["export", "work ls", "work cancel --name renew --failed"]) {
      assert.match(textOf(await world.run(line), 6), /"renew"/, line);
    }
  });

  it("prints a large backlog in bounded pages", async () => {
    const world = await WorkWorld.open();
    const long = "x".repeat(5_000);
    const names = Array.from({ length: 2_500 }, (_, at) => `${at} ${at < 1_000 ? long : ""}`);
    await world.send("plan", [names, HOUR_MS]);
    const first = await world.document("work ls");
    assert.deepEqual([first.items.length, first.total, first.more], [100, 2_500, true]);
    assert.deepEqual([first.items[0].input.length, first.items[0].isTruncated], [1_000, true]);
    assert.deepEqual(await world.list(first.items[0].id), [`timer ${names[0]} pending 0`]);
    assert.match((await world.run("work ls -q")).errors, /--skip 100/);
    const ids = new Set<string>();
    for (let more = true; more;) {
      const page = await world.document(`work ls --name renew --limit 1000 --skip ${ids.size}`);
      assert.ok(page.items.length > 0 && JSON.stringify(page).length < 1_010_000);
      for (const { id } of page.items) ids.add(id);
      more = page.more;
    }
    assert.equal(ids.size, 2_500);
  });

  it("escapes the control characters in keys, inputs and errors", async () => {
    const world = await WorkWorld.open();
    await world.send("plan", [["\x1b[2J\x9b2J\r\x07"], 0]);
    const id = await world.idOf("--state failed");
    for (const line of ["work ls", `work ls ${id}`, "work ls -o table", "work ls --json"]) {
      const text = await world.exec(line);
      assert.match(text, /2J.*2J/);
      assert.doesNotMatch(text.replaceAll("\n", ""), /\p{Cc}/u, line);
    }
  });
});

describe("raft work retry", () => {
  it("keeps the id, and runs only the handler of a failed outcome", async () => {
    const world = await busyWorld();
    const id = await world.idOf("--name renew");
    await world.exec(`work retry ${id}`);
    await world.pass(500);
    assert.deepEqual(await world.list(id), ["timer ada failed 2"]);
    await world.send("repair");
    assert.deepEqual(await world.document("work retry --name renew"), { changed: 2, skipped: 0 });
    await world.exec("work retry --name mail --failed");
    assert.deepEqual(await world.done(), ["bob", "ada", "sent"]);
    assert.deepEqual(world.calls, ["sent", "down", "slow"]);
    await world.exec(`work retry ${id}`, 3);
  });

  it("never replaces a pending timer", async () => {
    const world = await busyWorld();
    await world.send("plan", [["ada"], HOUR_MS]);
    await world.send("repair");
    await world.exec(`work retry ${await world.idOf("--name renew")}`, 4);
    assert.deepEqual(await world.document("work retry --name renew"), { changed: 1, skipped: 1 });
    assert.deepEqual(await world.done(), ["bob"]);
  });

  it("applies a request id once", async () => {
    const world = await busyWorld();
    const id = await world.idOf("--name renew");
    for (const _ of [1, 2]) {
      await world.exec(`work retry ${id} --request-id a`);
      await world.pass(500);
    }
    assert.deepEqual(await world.list(id), ["timer ada failed 2"]);
    await world.exec(`work cancel ${id} --request-id a`);
    await world.exec(`work ls ${id}`, 3);
  });

  it("is applied once if the leader fails at any moment of the request", async () => {
    const world = await WorkWorld.open(3);
    await world.send("plan", [["ada"], 0]);
    for (let round = 1; round <= 4; round += 1) {
      const running = world.start("work retry --name renew -t 20s");
      await world.pass(3 * round);
      world.kill(1);
      textOf(await world.outcome(running), 0);
      world.up(1);
      await world.pass(3_000);
      await world.exec("transfer 1");
      assert.deepEqual(await world.list(), [`timer ada failed ${round + 1}`]);
    }
  });

  it("reports an unknown outcome within its timeout", async () => {
    const world = await WorkWorld.open(3);
    await world.send("plan", [["ada"], 0]);
    world.kill(2, 3);
    const { exit, errors, tookMs } = await world.run("work retry --name renew -t 500ms --json");
    assert.deepEqual([exit, JSON.parse(errors).error.applied], [7, "unknown"]);
    assert.match(errors, /--request-id \w+/);
    assert.ok(tookMs < 700, String(tookMs));
  });
});

describe("raft work cancel", () => {
  it("calls no handler, and needs --yes for all pending work of a name", async () => {
    const world = await busyWorld();
    await world.send("repair");
    for (const line of ["work cancel", "work cancel a --name b"]) await world.exec(line, 2);
    await world.exec("work cancel --name renew", 10);
    await world.exec("work cancel --name renw", 3);
    await world.exec("work cancel --name renew --failed");
    assert.deepEqual(await world.list("--name renew"), ["timer eve pending 0"]);
    await world.exec(`work cancel ${await world.idOf("--name renew")}`);
    assert.equal((await world.document("work cancel --name mail --yes")).changed, 3);
    assert.deepEqual([await world.done(), await world.list()], [[], []]);
    assert.equal(world.calls.at(-1), "aborted");
  });
});

describe("raft work", () => {
  it("works through a follower if the leader is unreachable", async () => {
    const world = await WorkWorld.open(3);
    await world.send("plan", [["ada"], 0]);
    world.endpoints = [nodeAddress(2)];
    const running = world.start("work cancel --name renew --failed");
    world.world.network.cut({ from: [running.machine.name], to: ["node-1"] });
    textOf(await world.outcome(running), 0);
    assert.deepEqual(await world.list(), []);
  });

  it("is a usage error for every other store", async () => {
    for (const flags of ["", "--state-machine sql.ts", "--state-machine counter.ts"]) {
      const world = new AdviceWorld();
      await world.form(1, flags);
      for (const line of ["work ls", "work retry a"]) {
        assert.match(await world.exec(line, 2), /defineStateMachine/);
      }
    }
  });
});

async function findingsOf(world: WorkWorld): Promise<string[]> {
  return JSON.parse((await world.run("health --json")).output).findings
    .map(({ code, nodes }: Record<string, string>) => `${code} ${nodes}`);
}

describe("the health of work", () => {
  it("shows a failure until it is handled, and never blocks raft wait healthy", async () => {
    const world = await WorkWorld.open();
    await world.send("plan", [["ada"], 0]);
    assert.deepEqual(await findingsOf(world), ["work_failed 1"]);
    assert.match(await world.exec("wait healthy"), /"renew"/);
    await world.pass(300_000);
    assert.deepEqual(await findingsOf(world), ["work_unresolved 1"]);
    assert.match(await world.exec("health", 0), /"renew"/);
    await world.exec("work cancel --name renew --failed");
    assert.deepEqual(await findingsOf(world), []);
  });

  it("stops reporting a failing effect that is paused or cancelled", async () => {
    const world = await WorkWorld.open();
    for (let count = 0; count < 4; count += 1) await world.send("send", "down");
    await world.exec("work pause");
    assert.deepEqual(await findingsOf(world), ["work_paused 1"]);
    await world.exec("work resume");
    await world.exec(`work cancel ${await world.idOf("--name mail")}`);
    assert.deepEqual(await findingsOf(world), ["effect_failing 1"]);
    await world.exec("work cancel --name mail --yes");
    assert.deepEqual(await findingsOf(world), []);
  });
});

describe("raft work pause", () => {
  it("holds effects across a snapshot and a restart, while timers continue", async () => {
    const world = await WorkWorld.open();
    await world.send("repair");
    await world.exec("work pause --name mail");
    await world.send("send", "sent");
    await world.exec("snapshot trigger");
    world.up(1, `--id 1 ${TYPED}`);
    assert.match(await world.exec("wait healthy"), /"mail"/);
    await world.send("plan", [["ada"], 0]);
    assert.deepEqual([await world.done(), await world.list()], [["ada"], [
      "effect sent pending 0",
    ]]);
    await world.exec("work resume");
    assert.deepEqual([await world.done(), await findingsOf(world)], [["ada", "sent"], []]);
  });

  it("lets a running attempt continue, and holds a retry until that effect is resumed", async () => {
    const world = await WorkWorld.open();
    for (const to of ["slow", "down"]) await world.send("send", to);
    await world.exec("work pause");
    await world.exec("work retry --name mail");
    assert.deepEqual(await world.list(), ["effect slow running 1", "effect down pending 1"]);
    const { paused } = await world.document("work resume --name mail");
    assert.deepEqual(paused, { all: true, names: [], except: ["mail"] });
    await world.pass(500);
    assert.deepEqual(world.calls, ["slow", "down", "down"]);
  });

  it("rejects a name that is no effect, and outlasts the repeat of an earlier resume", async () => {
    const world = await WorkWorld.open();
    for (const name of ["mial", "renew"]) await world.exec(`work pause --name ${name}`, 3);
    await world.exec("work resume --request-id a");
    await world.exec("work pause");
    assert.equal((await world.document("work resume --request-id a")).paused.all, true);
  });
});

describe("raft start --pause-effects", () => {
  it("holds the effects of a leader, shows on a follower, and is not stored", async () => {
    const world = await WorkWorld.open(3);
    world.up(2, `--id 2 ${TYPED} --pause-effects`);
    await world.pass(3_000);
    assert.deepEqual(await findingsOf(world), ["effects_paused 2"]);
    await world.exec("transfer 2");
    await world.send("repair");
    await world.send("send", "sent");
    assert.equal((await world.document("work resume")).isLeaderPaused, true);
    await world.send("plan", [["ada"], 0]);
    assert.deepEqual([await world.done(), world.calls], [["ada"], []]);
    assert.deepEqual(await world.list(), ["effect sent pending 0"]);
    await world.exec(`snapshot trigger -e ${nodeAddress(2)}`);
    world.kill(1, 3);
    world.up(2, `--id 2 ${TYPED}`);
    world.up(3);
    world.up(1);
    await world.ready(3);
    await world.exec("transfer 2");
    assert.deepEqual([await world.done(), await findingsOf(world)], [["ada", "sent"], []]);
  });

  it("can be set in the environment", async () => {
    const world = await WorkWorld.open();
    world.environment = { RAFT_PAUSE_EFFECTS: "true" };
    // --quiet skips the check for unknown variables, which loads a module in real time.
    world.up(1, `--id 1 ${TYPED} --quiet`);
    world.environment = {};
    await world.exec("wait leader");
    assert.ok((await findingsOf(world)).includes("effects_paused 1"));
  });

  for (const [count, exit] of [[1, 10], [2, 0]] as const) {
    it(`is in the start command for a rescue copy of one of ${count} voters`, async () => {
      const world = await WorkWorld.open(count);
      const { clusterId } = await world.document("status");
      world.kill(1);
      await world.rename(1, "data", "raft-copy");
      const line = `recover apply --data raft-copy --id 1 --confirm ${clusterId}`;
      const ran = await world.outcome(world.start(line, world.beside(1)));
      assert.match(textOf(ran, exit), /raft start .*--pause-effects/);
    });
  }
});
