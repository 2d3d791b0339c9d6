import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { defineStateMachine } from "../../../../mod.ts";
import { DETECTION_MS, IDS, TypedWorld } from "../../../core/driver/apply/typed_world.ts";
import { JOIN, PEERS, TYPED, typedMachine } from "../../../cli/cluster/advice_world.ts";
import type { RunningLine } from "../../../cli/line_world.ts";

const DEV = `--id 1 ${TYPED} --dev`;
const EDITED = typedMachine(() => 2);

class DevelopmentWorld extends TypedWorld {
  #running: RunningLine | null = null;

  /** Stops the server cleanly, and starts it with this code. */
  async edit(definition: unknown): Promise<void> {
    if (this.#running !== null) {
      this.#running.host.signal("SIGTERM");
      assert.equal((await this.outcome(this.#running)).exit, 0);
    }
    this.definitions.set(1, definition as never);
    this.#running = this.up(1, DEV);
    await this.pass(DETECTION_MS);
  }

  async state(): Promise<Record<string, unknown>> {
    return JSON.parse(await this.exec("export -q")).state;
  }

  async exitOf(host: number, flags: string): Promise<number> {
    return (await this.outcome(this.up(host, flags))).exit;
  }
}

const ticking = (value: number) =>
  typedMachine().version(2).command("store", ({ values }, { schedule }) => {
    values.push(value);
    schedule.store({ afterMs: 20 });
  });

describe("a development server", () => {
  it("applies edits only to later commands while a timer runs", async () => {
    const world = new DevelopmentWorld();
    await world.edit(ticking(1));
    await world.command("store");
    for (const value of [2, 3]) await world.edit(ticking(value));
    assert.match((await world.valuesAt(1) as number[]).join(""), /^1+2+3+$/);
  });

  it("checks its replay after a crash", async () => {
    const world = new DevelopmentWorld();
    await world.edit(typedMachine());
    await world.command("store");
    world.definitions.set(1, EDITED);
    assert.equal(await world.exitOf(1, DEV), 1);
    await world.deploy(1, typedMachine());
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("adds new fields, but none that a command or a migration has removed", async () => {
    const world = new DevelopmentWorld();
    const release = (fields: Record<string, unknown>) =>
      defineStateMachine(fields).command("store", (state) => delete state["a"]);
    const renamed = (fields: Record<string, unknown>) =>
      release(fields).version(2, ({ b, ...rest }) => ({ ...rest, c: b }));
    await world.edit(release({ a: 1 }));
    await world.command("store");
    await world.edit(release({ a: 1, b: [2] }));
    assert.deepEqual(await world.state(), { b: [2] });
    assert.deepEqual(await world.findings("field_missing"), []);
    await world.edit(renamed({ a: 1, b: [3] }));
    await world.edit(renamed({ a: 1, b: [3], d: 4 }));
    assert.deepEqual(await world.state(), { c: [2], d: 4 });
  });

  it("fires a blocked timer after an edit has restored its command", async () => {
    const world = new DevelopmentWorld();
    const complete = defineStateMachine({ rings: 0 })
      .command("ring", (state) => ++state.rings)
      .command("store", (_, { schedule }) => schedule.ring({ afterMs: 1.5 * DETECTION_MS }));
    await world.edit(complete);
    await world.command("store");
    await world.edit(defineStateMachine({ rings: 0 }));
    assert.deepEqual(await world.state(), { rings: 0 });
    await world.edit(complete);
    assert.deepEqual(await world.state(), { rings: 1 });
  });

  it("rejects the first command of a handler that is not deterministic", async () => {
    const world = new DevelopmentWorld();
    let outside = 0;
    await world.edit(typedMachine(() => outside++));
    const outcome = await world.outcomeOf(world.typedClient().store());
    assert.equal(Object(outcome).handlerCode, "not_deterministic");
    // The replay after a crash must reject the command too.
    await world.pass(DETECTION_MS);
    world.up(1, DEV);
    await world.pass(DETECTION_MS);
    assert.deepEqual(await world.valuesAt(1), []);
  });

  it("shares no directory with other nodes", async () => {
    const world = new DevelopmentWorld();
    await world.form(1, `${TYPED} --data real`);
    assert.equal(await world.exitOf(1, `${DEV} --data real`), 10);
    assert.equal(world.host(1).disk.content("real/development"), null);
    await world.edit(typedMachine());
    for (const flags of ["", "--self-repair"]) {
      assert.equal(await world.exitOf(1, `--id 1 ${TYPED} ${flags}`), 10);
    }
  });

  it("admits no member, and joins no cluster", async () => {
    const world = new DevelopmentWorld();
    await world.edit(typedMachine());
    assert.equal(await world.exitOf(2, `--id 2 ${TYPED} ${JOIN}`), 8);
    assert.equal((await world.run("member add 2 node-2:7238 --learner")).exit, 10);
    for (const flags of [JOIN, PEERS, "--self-repair"]) {
      assert.equal(await world.exitOf(3, `--id 3 --dev ${flags}`), 2);
    }
  });
});

describe("outside development mode", () => {
  const ADDED = typedMachine(undefined, { added: 0 });

  async function withSnapshot(count: number): Promise<DevelopmentWorld> {
    const world = new DevelopmentWorld();
    await world.form(count, TYPED);
    await world.command("store");
    await world.exec(`snapshot trigger ${count}`);
    return world;
  }

  it("a single server refuses a new field, and starts again with the previous code", async () => {
    const world = await withSnapshot(1);
    world.definitions.set(1, ADDED);
    assert.equal(await world.exitOf(1, `--id 1 ${TYPED}`), 1);
    await world.deploy(1, typedMachine());
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("a new field makes a member stuck, whether it restarts or joins", async () => {
    const world = await withSnapshot(3);
    await world.deploy(3, ADDED);
    world.definitions.set(4, ADDED);
    world.up(4, `--id 4 ${TYPED} ${JOIN}`);
    await world.pass(4 * DETECTION_MS);
    await world.command("store");
    assert.deepEqual((await world.findings("stuck")).flatMap(({ nodes }) => nodes), [3, 4]);
    assert.ok(await world.valuesAt(3) instanceof Error);
    assert.deepEqual(await world.valuesAt(1), [1, 1]);
  });

  it("a version becomes active only if its migration sets the new field", async () => {
    const world = await withSnapshot(1);
    for (const release of [ADDED.version(2), ADDED.version(2, (state) => state)]) {
      await world.deploy(1, release as never);
      assert.equal((await world.findings("migration_failed")).length, 1);
    }
    // A snapshot of this code must not hide that the state lacks the field.
    await world.exec("snapshot trigger");
    world.definitions.set(1, ADDED);
    assert.equal(await world.exitOf(1, `--id 1 ${TYPED}`), 1);
    await world.deploy(1, ADDED.version(2, (state) => ({ ...state, added: 5 })) as never);
    assert.equal((await world.state())["added"], 5);
  });

  it("a field that a command has deleted is not reported", async () => {
    const world = new DevelopmentWorld();
    const release = defineStateMachine<{ a?: number }>({ a: 1 })
      .command("store", (state) => delete state.a) as never;
    world.definitions.set(1, release);
    await world.form(1, TYPED);
    await world.command("store");
    await world.exec("snapshot trigger");
    await world.deploy(1, release);
    assert.deepEqual([await world.state(), await world.findings("field_missing")], [{}, []]);
  });

  it("a field that a migration has removed is not reported", async () => {
    const world = new DevelopmentWorld();
    const release = typedMachine().version(2, ({ values }) => ({ values })) as never;
    await world.form(1, TYPED);
    await world.deploy(1, release);
    await world.exec("snapshot trigger");
    await world.deploy(1, release);
    assert.deepEqual(await world.findings("field_missing"), []);
  });

  /** The leader cannot take a snapshot, and the next two servers join with edited code. */
  async function withWaitingJoiners(count: number): Promise<DevelopmentWorld> {
    const world = new DevelopmentWorld();
    await world.form(count, TYPED);
    await world.command("store");
    const { files } = world.host(1).runtime!;
    const open = files.open.bind(files);
    files.open = (path, mode) => open(path.replace("/snapshots/", "/missing/"), mode);
    for (const id of [count + 1, count + 2]) {
      world.definitions.set(id, EDITED);
      world.up(id, `--id ${id} ${TYPED} ${JOIN}`);
    }
    await world.pass(2 * DETECTION_MS);
    files.open = open;
    assert.ok(await world.valuesAt(count + 1) instanceof Error);
    return world;
  }

  it("joiners wait until the leader can take a snapshot", async () => {
    const world = await withWaitingJoiners(1);
    await world.pass(60_000);
    await world.ready(3);
    for (const id of IDS) assert.deepEqual(await world.valuesAt(id), [1]);
  });

  it("joiners also start from a snapshot after a change of leader", async () => {
    const world = await withWaitingJoiners(2);
    await world.exec("transfer 2");
    await world.ready(4);
    for (const id of [3, 4]) assert.deepEqual(await world.valuesAt(id), [1]);
  });

  it("joiners wait until a restarted leader has replayed its log", async () => {
    const world = await withWaitingJoiners(2);
    // The joiners respond to the new leader before the slow disks let it commit.
    const slow = { minMs: 100, typicalMs: 100, tailChance: 0, tailMs: 0 };
    for (const id of [1, 2]) world.host(id).disk.faults.syncLatency = slow;
    await world.deployAll(typedMachine(), [1, 2]);
    await world.pass(4 * DETECTION_MS);
    for (const id of [1, 2, 3, 4]) assert.deepEqual(await world.valuesAt(id), [1]);
  });

  for (const leader of ["edited", "previous"]) {
    it(`joiners with edited code keep the state of a leader with the ${leader} code`, async () => {
      const world = new DevelopmentWorld();
      await world.form(1, TYPED);
      await world.command("store");
      if (leader === "edited") {
        await world.exec("snapshot trigger");
        await world.deploy(1, EDITED);
      }
      for (const id of [2, 3]) {
        world.definitions.set(id, EDITED);
        world.up(id, `--id ${id} ${TYPED} ${JOIN}`);
      }
      await world.ready(3);
      for (const id of IDS) assert.deepEqual(await world.valuesAt(id), [1]);
    });
  }
});
