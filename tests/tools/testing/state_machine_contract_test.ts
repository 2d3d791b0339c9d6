/**
 * The contract suite must pass three correct state machines, and detect and explain typical
 * beginner mistakes.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  type ApplyContext,
  joinChunks,
  type StateMachine,
  type Versioned,
  type VersionedStateMachine,
} from "../../../mod.ts";
import type { Prng } from "../../../src/tools/simulator/prng.ts";
import {
  stateMachineChecks,
  stateMachineContract,
} from "../../../src/tools/testing/state_machine_contract.ts";
import { through, till } from "../simulator/release_trials.ts";

const encode = (text: string) => new TextEncoder().encode(text);
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const ALL = [new Uint8Array(0)];

class Counter implements StateMachine {
  count = 0;

  apply(_command: Uint8Array, _context: ApplyContext): Uint8Array {
    this.count += 1;
    return this.query();
  }

  query(): Uint8Array {
    return encode(JSON.stringify(this.count));
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield this.query();
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.count = JSON.parse(decode(await joinChunks(chunks)));
  }
}

/** A set of names. A command adds a name, or removes it if it is present. */
class Names implements StateMachine {
  names = new Set<string>();

  apply(command: Uint8Array, _context: ApplyContext): Uint8Array {
    const name = decode(command);
    if (!this.names.delete(name)) this.names.add(name);
    return encode(this.names.has(name) ? "added" : "removed");
  }

  query(_query: Uint8Array): Uint8Array {
    return encode(JSON.stringify([...this.names]));
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode(JSON.stringify([...this.names]));
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.names = new Set(JSON.parse(decode(await joinChunks(chunks))));
  }
}

/** A job queue. `add` queues a job, and `take` leases the oldest free job for 500 ms. */
class Jobs implements StateMachine {
  jobs: { id: number; untilMs: number | null }[] = [];

  refusal(command: Uint8Array): string | null {
    return ["add", "take"].includes(decode(command)) ? null : "Want add or take";
  }

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    this.tick(context);
    if (decode(command) === "add") this.jobs.push({ id: context.index, untilMs: null });
    const job = this.jobs.find(({ untilMs }) => untilMs === null);
    if (job === undefined || decode(command) === "add") return encode("");
    job.untilMs = context.logTimeMs + 500;
    return encode(`${job.id}`);
  }

  nextDeadlineMs(): number | null {
    const deadlines = this.jobs.flatMap(({ untilMs }) => untilMs ?? []);
    return deadlines.length === 0 ? null : Math.min(...deadlines);
  }

  tick({ logTimeMs }: ApplyContext): void {
    for (const job of this.jobs) {
      if (job.untilMs !== null && job.untilMs <= logTimeMs) job.untilMs = null;
    }
  }

  query(): Uint8Array {
    return encode(JSON.stringify(this.jobs));
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield this.query();
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.jobs = JSON.parse(decode(await joinChunks(chunks)));
  }
}

const drawName = (prng: Prng) => encode(prng.pick(["Zoë", "Åsa", "Bo", "Cy", "Di", "Ed", "Fay"]));

stateMachineContract({
  name: "a counter, the first",
  createMachine: () => new Counter(),
  createCommand: () => encode("up"),
  queries: ALL,
});
stateMachineContract({
  name: "a set of names, the first",
  createMachine: () => new Names(),
  createCommand: drawName,
  queries: ALL,
});
stateMachineContract({
  name: "a queue with deadlines, the first",
  createMachine: () => new Jobs(),
  createCommand: (prng) => encode(prng.pick(["add", "take"])),
  queries: ALL,
});

/** Faulty state machines, and the message that each must produce. */
const mistakes: Record<string, [machine: () => StateMachine, found: RegExp]> = {
  "the clock": [
    () =>
      new class extends Names {
        override apply = () => encode(new Date().toISOString().slice(0, 7));
      }(),
    /different results for command 1, .*use context\.logTimeMs/,
  ],
  "randomness": [
    () =>
      new class extends Names {
        override apply = () => encode(String(this.names.add(`${Math.random()}`).size));
      }(),
    /Replicas differ after the same commands.*pass random values in the command/,
  ],
  "a set that is restored in a different order": [
    () =>
      new class extends Names {
        override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
          await super.restoreSnapshot(chunks);
          this.names = new Set([...this.names].reverse());
        }
      }(),
    /restored state differs if the snapshot is split into \d+ chunks/,
  ],
  "a snapshot that reads the live state instead of a copy": [
    () =>
      new class extends Names {
        override *takeSnapshot() {
          yield encode("[");
          for (const name of this.names) yield encode(`${JSON.stringify(name)},`);
          yield encode('""]');
        }

        override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
          await super.restoreSnapshot(chunks);
          this.names.delete("");
        }
      }(),
    /snapshot includes commands that were applied while it was being written/,
  ],
  "a restore that keeps the previous state": [
    () =>
      new class extends Names {
        override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
          const names: string[] = JSON.parse(decode(await joinChunks(chunks)));
          for (const name of names) this.names.add(name);
        }
      }(),
    /restoreSnapshot did not replace all of the previous state/,
  ],
  "state that is missing from the snapshot": [
    () =>
      new class extends Names {
        #count = 0;
        override apply = (command: Uint8Array, context: ApplyContext) => {
          super.apply(command, context);
          return encode(String(this.#count += 1));
        };
      }(),
    /diverged from the replica that took it: state .* is missing from the snapshot/,
  ],
  "a restore that breaks characters at chunk boundaries": [
    () =>
      new class extends Names {
        override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
          let text = "";
          for await (const chunk of chunks) text += decode(chunk);
          this.names = new Set(JSON.parse(text));
        }
      }(),
    /restored state differs if the snapshot is split into \d+ chunks/,
  ],
  "a command that is no JSON": [
    () =>
      new class extends Names {
        override apply(command: Uint8Array) {
          if (!/^\p{L}+$/u.test(decode(command))) JSON.parse("{");
          return super.apply(command, { index: 1, term: 1, logTimeMs: 0 });
        }
      }(),
    /apply threw SyntaxError.* on "".*error result for an invalid command, or reject it in refusal/,
  ],
  "a promise": [
    () => Object.assign(new Names(), { apply: () => Promise.resolve(ALL[0]) }),
    /apply returned a promise, but must return a Uint8Array synchronously/,
  ],
  "a query that changes the state": [
    () =>
      new class extends Names {
        override query(query: Uint8Array) {
          if (query.length > 0) this.names.add("asked");
          return super.query(query);
        }
      }(),
    /A query changed the state/,
  ],
  "a stored reference to the command's buffer": [
    () =>
      new class extends Counter {
        #last: Uint8Array = new Uint8Array(0);
        override apply = (command: Uint8Array) => this.#last = command;
        override query = () => encode(JSON.stringify(decode(this.#last)));
      }(),
    /store a copy, made with command\.slice\(\)/,
  ],
  "a restore that accepts the snapshot of another state machine": [
    () =>
      new class extends Counter {
        override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
          this.count = Number(decode(await joinChunks(chunks)));
        }
      }(),
    /accepted bytes that are not a snapshot of this state machine.*as JSON\.parse does/,
  ],
  "a deadline that no tick removes": [
    () => Object.assign(new Jobs(), { nextDeadlineMs: () => 1 }),
    /nextDeadlineMs is still 1 after 10000 ticks/,
  ],
};

stateMachineContract({ ...through(() => till(1, 3)), name: "a till of three versions, the" });

describe("stateMachineChecks", () => {
  it("detects a bug that affects only one version of the state machine, and a nondeterministic upgrade hook", async () => {
    const failures = async (mistake: (good: VersionedStateMachine) => object) => {
      const createMachine = () => {
        const good = till(1, 2);
        return { ...good, ...mistake(good) };
      };
      const names: string[] = [];
      for (const { name, run } of stateMachineChecks({ ...through(createMachine), name: "" })) {
        await run().catch(() => names.push(name));
      }
      return names;
    };
    const ofFirst = await failures((good) => ({
      takeSnapshot: () => good.takeSnapshot({ version: 2 }),
    }));
    assert.ok(ofFirst.includes("as version 1 restores a snapshot that is cut at any place"));
    assert.ok(!ofFirst.includes("as version 2 restores a snapshot that is cut at any place"));
    const ofUpgrade = await failures((good) => ({
      upgrade: (context: Versioned<ApplyContext>) =>
        good.upgrade!({ ...context, index: context.index && Date.now() }),
    }));
    assert.deepEqual(ofUpgrade, [
      "as version 2 upgrades every replica alike, also one that restored a snapshot",
    ]);
  });

  for (const [mistake, [createMachine, found]] of Object.entries(mistakes)) {
    it(`detects ${mistake}`, async () => {
      const isQueue = createMachine() instanceof Jobs;
      const createCommand = isQueue ? (prng: Prng) => encode(prng.pick(["add", "take"])) : drawName;
      const machine = { name: mistake, createMachine, createCommand, queries: ALL };
      const messages: string[] = [];
      for (const { run } of stateMachineChecks(machine)) {
        await run().catch((error) => messages.push(error.message));
        if (found.test(messages.at(-1) ?? "")) return;
      }
      assert.fail(`found instead: ${messages.join("\n") || "nothing"}`);
    });
  }

  it("detects command fields that are not validated", async () => {
    class Sum extends Counter {
      refusal = (command: Uint8Array) => JSON.parse(decode(command)) instanceof Object ? null : "";
      override apply(command: Uint8Array) {
        this.count += Number(JSON.parse(decode(command)).amount);
        return this.query();
      }
    }
    class Timer extends Sum {
      nextDeadlineMs = () => this.count;
    }
    const createCommand = (prng: Prng) => encode(`{"amount":${prng.range(1, 9)}}`);
    const findIn = async (createMachine: () => StateMachine): Promise<string> => {
      const options = { name: "unchecked", createMachine, createCommand, queries: ALL };
      const garbage = stateMachineChecks(options).find(({ name }) => name.includes("garbage"))!;
      return await garbage.run().then(() => "nothing", ({ message }) => message);
    };
    assert.match(await findIn(() => new Sum()), /a snapshot does not restore.*Check every field/);
    assert.match(
      await findIn(() => new Timer()),
      /nextDeadlineMs returned NaN after .*expected a time or null/,
    );
  });

  it("explains invalid options", async () => {
    const good = { name: "", createMachine: () => new Counter(), createCommand: drawName };
    const wrong = {
      "the result of createMachine: apply is undefined": {
        createMachine: async () => new Counter(),
      },
      'a command from createCommand "up": expected a Uint8Array': { createCommand: () => "up" },
      'a query "all": expected a Uint8Array': { queries: ["all"] },
    };
    for (const [found, options] of Object.entries(wrong)) {
      const [first] = stateMachineChecks({ ...good, queries: ALL, ...options as object });
      await assert.rejects(first!.run(), new RegExp(`Cannot use ${found}`));
    }
  });

  it("fails if the supplied commands and queries reveal no change in the state machine's state, and asks for ones that do", async () => {
    const nothing = { createCommand: () => encode("up"), queries: [] };
    const machine = { name: "hidden", createMachine: () => new Counter(), ...nothing };
    await assert.rejects(stateMachineChecks(machine)[0]!.run(), /provide commands that change the/);
  });
});
