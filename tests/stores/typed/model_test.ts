/** Compares the replicas of generated definitions with a model that consists of plain values. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine, RaftClient, type StateMachine } from "../../../mod.ts";
import { SEGMENT_BYTES_MIN } from "../../../src/base/limits.ts";
import { sleep } from "../../../src/base/runtime/next_turn.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { seedsOf, TYPED_SEEDS } from "../../kit/slice.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import {
  dump,
  generateHandler,
  generateValue,
  SOURCE_LEAVES,
  type Sources,
  sourcesOf,
} from "./generated_handlers.ts";

const GLOBALS: Sources = {
  now: () => Date.now(),
  date: () => new Date(),
  random: () => Math.random(),
  randomUUID: () => crypto.randomUUID(),
  byte: () => crypto.getRandomValues(new Uint8Array(1))[0]!,
};

/** Fills log segments quickly, so that the leader compacts its log. The schema drops it. */
const PADDING = "x".repeat(3_000);

const decoder = new TextDecoder();
const initialRoots = () => [{}, [], new Map(), new Set()];

/** A generated definition, its model, and what its replicas have done. */
class Program {
  readonly definition;
  /** The applied commands, by log index. */
  readonly log = new Map<number, string>();
  readonly replicas = new Map<number, { readonly state: { readonly roots: unknown } }>();
  readonly counts = { restores: 0, installs: 0, snapshotsDuringWrites: 0 };
  /** The snapshots during which a command was applied, by the index of their last command. */
  readonly snapshots = new Map<number, Uint8Array[]>();
  readonly #prng: Prng;
  readonly #handlers;
  readonly #default;
  readonly #inputs: (() => unknown)[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
    const handlers = this.#handlers = Array.from({ length: 11 }, () => generateHandler(prng));
    const generated = generateValue(prng, SOURCE_LEAVES);
    this.#default = (sources: Sources) => [sources.randomUUID(), generated({ sources })];
    const schema = z.object({
      id: z.int(),
      given: z.unknown(),
      filled: z.unknown().default(() => this.#default(GLOBALS)),
    });
    this.definition = defineStateMachine({ roots: initialRoots() })
      .command("run", schema, ({ roots }, { id, given, filled }, { now, random, randomUUID }) => {
        const sources = id % 3 === 0 ? { ...GLOBALS, now, random, randomUUID } : GLOBALS;
        return handlers[id % handlers.length]!({ roots, input: [given, filled], sources });
      });
  }

  nextCommand(): readonly [id: number, command: Uint8Array] {
    const id = this.#inputs.length;
    const input = generateValue<void>(this.#prng, [() => new Date(id)]);
    this.#inputs.push(input);
    const request = { id, given: input(), padding: PADDING };
    return [id, this.definition.encode.run(request)];
  }

  createMachine(nodeId: number): StateMachine {
    const machine = this.definition.create();
    this.replicas.set(nodeId, machine);
    const { apply, takeSnapshot, restoreSnapshot } = machine;
    const { counts, log, snapshots } = this;
    let [lastIndex, hasRestored] = [0, false];
    machine.apply = (command, context) => {
      lastIndex = context.index;
      log.set(context.index, decoder.decode(command));
      return apply.call(machine, command, context);
    };
    machine.takeSnapshot = function* () {
      const [index, chunks] = [lastIndex, [] as Uint8Array[]];
      for (const chunk of { [Symbol.iterator]: () => takeSnapshot.call(machine) }) {
        chunks.push(chunk.slice());
        yield chunk;
      }
      if (index === 0 || index === lastIndex) return;
      snapshots.set(index, chunks);
      counts.snapshotsDuringWrites += 1;
    };
    machine.restoreSnapshot = (chunks) => {
      counts[hasRestored || lastIndex > 0 ? "installs" : "restores"] += 1;
      [lastIndex, hasRestored] = [0, true];
      return restoreSnapshot.call(machine, chunks);
    };
    return machine;
  }

  /** Takes only the order of the commands, their dates and their seeds from the log. */
  runModel(): { readonly states: Map<number, string>; readonly results: Map<number, string> } {
    let roots = initialRoots();
    let lastMs = 0;
    const results = new Map<number, string>();
    const states = new Map<number, string>();
    for (const [index, entry] of [...this.log].sort(([one], [other]) => one - other)) {
      const [, time, seed] = /\[1,(\d+),"(.+?)"/.exec(entry)!;
      const { id } = JSON.parse(entry).run;
      assert.ok(!results.has(id), `command ${id} was applied twice`);
      assert.ok(Number(time) >= lastMs, `the date decreased at command ${id}`);
      lastMs = Number(time);
      const input = [this.#inputs[id]!(), this.#default(sourcesOf(lastMs, `${seed}/schema`))];
      const handler = this.#handlers[id % this.#handlers.length]!;
      const before = structuredClone(roots);
      try {
        results.set(id, handler({ roots, input, sources: sourcesOf(lastMs, seed!) }));
      } catch (error) {
        results.set(id, (error as Error).message);
        roots = before;
      }
      states.set(index, dump(roots));
    }
    return { states, results };
  }
}

async function run(seed: number): Promise<void> {
  const prng = new Prng(seed);
  const program = new Program(prng.fork("program"));
  const world = new ClusterWorld(seed, {
    ...{
      nodeCount: 3,
      snapshotEvery: 5,
      segmentBytes: SEGMENT_BYTES_MIN,
      trailingEntries: 0,
      mustAgree: true,
    },
    createMachine: (id) => program.createMachine(id),
  });
  const { cluster } = world;
  const runtime = world.world.addMachine("client").boot();
  const client = new RaftClient({ runtime, endpoints: cluster.addresses, timeoutMs: 30_000 });
  const results = new Map<number, string>();
  const write = async (): Promise<void> => {
    for (let count = 0; count < 10; count += 1) {
      await sleep(runtime.clock, prng.range(0, 8));
      const [id, command] = program.nextCommand();
      const { result, error } = JSON.parse(decoder.decode((await client.propose(command)).result));
      results.set(id, result ?? error.message);
    }
  };
  await world.until(() => cluster.hasFormed, { what: "a cluster" });
  await world.pass(1_000);

  const seen: (readonly [index: number, state: string])[] = [];
  for (let round = 0; round < 3 || Object.values(program.counts).includes(0); round += 1) {
    // With some seeds, fewer than one snapshot in 300 overlaps a command.
    assert.ok(round < 200, `a case never occurred: ${JSON.stringify(program.counts)}`);
    const crashAt = results.size + prng.range(1, 30);
    const writing = Promise.all(Array.from({ length: 5 }, write));
    await world.until(() => results.size >= crashAt, { what: "writes" });
    const crashed = prng.shuffle([...cluster.nodes]).slice(0, prng.pick([1, 1, 3]));
    for (const node of crashed) {
      cluster.crash(node, prng.pick(["kill", "power_loss"] as const));
      node.machine.clock.stepWall(prng.range(-100_000, 100_000));
    }
    // One node stays down during the remaining writes, so that it needs the leader's snapshot.
    for (const node of crashed.slice(1)) cluster.start(node);
    await world.settle(writing);
    cluster.start(crashed[0]!);
    const lastIndex = Math.max(...program.log.keys());
    await world.until(
      () =>
        cluster.nodes.every(({ running }) =>
          (running?.raft.status().appliedIndex ?? 0) >= lastIndex
        ),
      { what: "every node to catch up" },
    );
    for (const { state } of program.replicas.values()) seen.push([lastIndex, dump(state.roots)]);
  }

  // A node restores only a few of its snapshots.
  for (const [index, chunks] of program.snapshots) {
    const machine = program.definition.create();
    await machine.restoreSnapshot(Readable.from(chunks));
    seen.push([index, dump(machine.state.roots)]);
  }
  const model = program.runModel();
  assert.deepEqual(results, model.results);
  for (const [index, state] of seen) assert.equal(state, model.states.get(index));
}

describe("the replicas of a generated definition", () => {
  for (const seed of seedsOf(TYPED_SEEDS)) {
    it(`equal a plain JavaScript model after crashes and restores, seed ${seed}`, () => run(seed));
  }
});
