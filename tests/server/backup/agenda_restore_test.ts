/** Restores a backup that has pending timers and effects, on virtual time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine } from "../../../mod.ts";
import { TypedWorld } from "../../core/driver/apply/typed_world.ts";
import { TYPED, typedMachine } from "../../cli/cluster/advice_world.ts";
import { nodeAddress } from "../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "./backup_world.ts";

const BACKUP = `--backup ${SHARE}`;
const DELAY_MS = 60_000;

/** Returns the name and id of each attempt. The attempts of node 1 never finish. */
function start(world: BackupWorld, node: number, flags: string): string[] {
  const attempts: string[] = [];
  const run = (name: string, { id }: { id: string }): unknown => {
    attempts.push(`${name} ${id}`);
    return node === 1 ? new Promise(() => {}) : null;
  };
  const outcome = (done: string[], { input }: { input: string }) => done.push(input);
  const machine = defineStateMachine<string[]>([])
    .effect("mail", z.string(), run, { outcome })
    .effect("audit", z.string(), run, { outcome, runsInDrill: true })
    .command("ring", z.string(), (done, name) => done.push(name))
    .command("begin", (_, { schedule, effects }) => {
      schedule.ring("overdue", { afterMs: DELAY_MS });
      schedule.ring("later", { afterMs: 2 * DELAY_MS });
      effects.mail("mail");
      effects.audit("audit");
    })
    .query("done", (done) => done.toSorted((a, b) => a.localeCompare(b)));
  const { host } = world.startNode(node, `${flags} --state-machine m.ts`);
  host.files.contents.set("m.ts", new Uint8Array());
  host.modules.set("m.ts", () => Promise.resolve({ default: machine }));
  world.endpoints = [nodeAddress(node)];
  return attempts;
}

async function backedUp(): Promise<{ world: BackupWorld; original: string[] }> {
  const world = await BackupWorld.create(1);
  const original = start(world, 1, `--bootstrap ${BACKUP} --cluster shop`);
  await world.nextBackup();
  await world.document('propose {"begin":null}');
  await world.document(`backup run ${SHARE}`);
  world.stopAll();
  await world.pass(DELAY_MS);
  return { world, original };
}

async function doneAfter(world: BackupWorld, durationMs: number): Promise<string[]> {
  await world.pass(durationMs);
  return JSON.parse((await world.run('query {"done":null}')).output).result;
}

describe("a backup with pending timers and effects", () => {
  for (const isManual of [true, false]) {
    it(`runs the timers and effects after ${isManual ? "raft backup restore" : "--restore latest"}`, async () => {
      const { world, original } = await backedUp();
      if (isManual) await world.document(`backup restore ${SHARE} --data ${SHARE}-data --id 2`);
      const automatic = `--bootstrap ${BACKUP} --cluster shop --restore latest --restore-after 0s`;
      const attempts = start(world, 2, isManual ? `--data ${SHARE}-data` : automatic);
      if (isManual) {
        assert.deepEqual(await doneAfter(world, DELAY_MS / 4), ["overdue"]);
        await world.document("work resume");
      }
      assert.deepEqual(await doneAfter(world, DELAY_MS / 2), ["audit", "mail", "overdue"]);
      assert.deepEqual(await doneAfter(world, DELAY_MS), ["audit", "later", "mail", "overdue"]);
      assert.deepEqual(attempts, original);
    });
  }

  it("keeps the effects of a manual restore paused on every later leader", async () => {
    const { world } = await backedUp();
    const { output } = await world.run(`backup restore ${SHARE} --data ${SHARE}-data --id 2`);
    assert.match(output, /raft work resume/);
    const first = start(world, 2, `--data ${SHARE}-data`);
    await world.pass(10_000);
    world.stopNode(2);
    const joiner = start(world, 3, `--cluster shop --join ${nodeAddress(2)}`);
    const restarted = start(world, 2, `--data ${SHARE}-data`);
    await world.pass(20_000);
    await world.document("transfer 3");
    await world.pass(10_000);
    assert.deepEqual([first, restarted, joiner], [[], [], []]);
    assert.match((await world.run("health --json")).output, /"work_paused"/);
  });

  it("fires timers in a drill, but runs only the effects with runsInDrill", async () => {
    const { world, original } = await backedUp();
    const attempts = start(world, 2, `--bootstrap ${BACKUP} --cluster drill --restore-from shop`);
    assert.deepEqual(await doneAfter(world, DELAY_MS / 2), ["audit", "overdue"]);
    // The node is still a drill after a restart without the flag.
    world.stopNode(2);
    const later = start(world, 2, BACKUP);
    assert.deepEqual(await doneAfter(world, DELAY_MS), ["audit", "later", "overdue"]);
    assert.deepEqual([attempts, later], [original.slice(1), []]);
  });
});

it("runs effects after a recovery", async () => {
  const world = new TypedWorld();
  let runs = 0;
  world.definitions.set(1, typedMachine(() => ++runs));
  await world.form(3, TYPED);
  world.kill(1, 2, 3);
  await world.recover(1);
  world.up(1, `--id 1 ${TYPED}`);
  await world.ready(1);
  await world.command("request");
  assert.equal(runs, 1);
});

it("repeats the ids of overdue timers from a backup in an older format", async () => {
  const world = await BackupWorld.create(1);
  const ids: string[][] = [[], [], []];
  const startShop = (node: number, flags: string): void => {
    const machine = defineStateMachine({})
      .effect("charge", z.null(), (_, { id }) => void ids[node]!.push(id))
      .command("renew", (_, { effects }) => effects.charge(null))
      .command("begin", (_, { schedule }) => schedule.renew({ afterMs: DELAY_MS }));
    const { host } = world.startNode(node, `${flags} --state-machine m.ts`);
    host.files.contents.set("m.ts", new Uint8Array());
    host.modules.set("m.ts", () => Promise.resolve({ default: machine }));
  };
  world.formatFloor = 1;
  startShop(1, "--bootstrap --hold-format");
  world.formatFloor = undefined;
  await world.document('propose {"begin":null}');
  await world.document(`backup run ${SHARE}`);
  world.stopAll();
  startShop(1, "--bootstrap");
  await world.pass(2 * DELAY_MS);
  world.stopAll();
  await world.document(`backup restore ${SHARE} --data ${SHARE}-data --id 2`);
  startShop(2, `--data ${SHARE}-data`);
  await world.pass(10_000);
  assert.deepEqual(ids[2], []);
  await world.document("work resume");
  await world.pass(1_000);
  assert.deepEqual([ids[1]!.length, ids[2]], [1, ids[1]]);
});
