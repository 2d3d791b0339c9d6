/** Tests `raft export` with the stores other than the key-value store. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { TYPED_LINE_LENGTH } from "../../../../src/base/limits.ts";
import { ByteSource } from "../../../../src/core/state_machine/byte_source.ts";
import { readTypedState, stateToJson } from "../../../../src/stores/typed/export_state.ts";
import { decodeState, encodeState } from "../../../../src/stores/typed/state/state_snapshot.ts";
import type { Container } from "../../../../src/stores/typed/state/values.ts";
import { AdviceWorld, SQL, TYPED, typedMachine } from "../../cluster/advice_world.ts";
import { textOf } from "../../line_world.ts";

const encoder = new TextEncoder();

const FIELDS = {
  map: new Map<unknown, unknown>([["tea", new Set([1n])], [2, undefined]]),
  date: new Date(0),
  $price: NaN,
  text: "\x1b[2J\x9b2J",
};

const EXPECTED = {
  values: [],
  count: 1,
  map: { $map: [["tea", { $set: [{ $bigint: "1" }] }], [2, { $undefined: true }]] },
  date: { $date: "1970-01-01T00:00:00.000Z" },
  $$price: { $number: "NaN" },
  text: FIELDS.text,
};

/** The node has a pending effect, which its snapshots store beside the state. */
async function typedWorld(): Promise<AdviceWorld> {
  const world = new AdviceWorld();
  world.definitions.set(1, typedMachine(() => new Promise(() => {}), FIELDS));
  await world.form(1, TYPED);
  await world.settle(world.typedClient().request());
  await world.settle(world.typedClient().count());
  return world;
}

async function failureOf(world: AdviceWorld, line: string): Promise<[number, string, string]> {
  const ran = await world.outcome(world.start(`${line} --json`, world.beside(1)));
  return [ran.exit, ran.output, JSON.parse(ran.errors).error.fix.join()];
}

describe("raft export of typed state", () => {
  it("prints the documented JSON forms, without control characters", async () => {
    const { output } = await (await typedWorld()).run("export");
    const { index, ...document } = JSON.parse(output);
    assert.deepEqual([typeof index, document], ["number", { state: EXPECTED, shared: [] }]);
    assert.match(output, /^[ -~]*\n$/);
  });

  it("reads a snapshot file and a backup directory without a cluster", async () => {
    const world = await typedWorld();
    await world.makeDirectory(1, "backups");
    await world.execOn(1, "backup run backups");
    await world.execOn(1, "snapshot save saved");
    world.kill(1);
    for (const source of ["--snapshot saved", "--from saved", "--from backups"]) {
      const { state } = JSON.parse(await world.execOn(1, `export -q ${source}`));
      assert.deepEqual(state, EXPECTED, source);
    }
  });

  it("rejects the flags for keys, and stops at a closed pipe", async () => {
    const world = await typedWorld();
    for (const flags of ["--prefix a", "--field state", "--snapshot a --from b"]) {
      assert.deepEqual((await failureOf(world, `export ${flags}`)).slice(0, 2), [2, ""]);
    }
    const running = world.start("export");
    running.host.standardOutput.readerIsGone = true;
    textOf(await world.outcome(running), 141);
  });

  it("names another command for a custom state machine, and does not report bad data", async () => {
    const world = new AdviceWorld();
    await world.form(1, "--state-machine counter.ts");
    await world.execOn(1, "snapshot save saved");
    for (const line of ["export", "export --snapshot saved"]) {
      const [exit, output, fix] = await failureOf(world, line);
      assert.deepEqual([exit, output], [2, ""]);
      assert.match(fix, /raft query/);
    }
  });

  it("names raft sql export if a SQL cluster has no keys yet", async () => {
    const world = new AdviceWorld();
    await world.form(1, SQL);
    await world.execOn(1, "snapshot save saved");
    for (const line of ["export", "export --snapshot saved"]) {
      const { exit, output, errors } = await world.outcome(world.start(line, world.beside(1)));
      assert.deepEqual([exit, output], [0, ""]);
      assert.match(errors, /raft sql export/);
    }
  });
});

describe("the JSON of typed state", () => {
  const roundTrip = (root: Container) =>
    decodeState(encoder.encode([...stateToJson(root, 1)].join("")));
  const read = (bytes: Uint8Array, error?: Error) =>
    readTypedState(
      new ByteSource((async function* () {
        yield bytes;
        if (error) throw error;
      })()),
    );

  it("keeps shared objects, cycles and deep nesting", () => {
    const root: Record<string, unknown> = { ...FIELDS, first: FIELDS.map };
    root.self = root;
    const copy = roundTrip(root) as typeof root;
    assert.deepEqual(copy, root);
    assert.ok(copy.self === copy && copy.first === copy.map);
    let list: { next?: object } = {};
    for (let count = 0; count < 20_000; count += 1) list = { next: list };
    let length = 0;
    for (list = roundTrip(list) as never; list.next; list = list.next) length += 1;
    assert.equal(length, 20_000);
  });

  it("has no part that grows with the state", () => {
    // The odd start puts the ends of the parts inside surrogate pairs.
    const text = `"${"😀".repeat(4 * TYPED_LINE_LENGTH)}`;
    const root = { [text]: text, list: Array.from({ length: 2 * TYPED_LINE_LENGTH }, () => ({})) };
    const longest = Math.max(...Array.from(stateToJson(root, 1), (part) => part.length));
    assert.ok(longest <= 2 * TYPED_LINE_LENGTH, String(longest));
    assert.deepEqual(roundTrip(root), root);
  });

  it("is read from an older snapshot, but not from a custom one that starts alike", async () => {
    assert.deepEqual(await read(encodeState(FIELDS)), FIELDS);
    const custom = encoder.encode('{"state":"open","count":123}');
    assert.equal(await read(custom), null);
    const lost = new Error("The download has failed");
    await assert.rejects(read(custom, lost), lost);
  });
});
