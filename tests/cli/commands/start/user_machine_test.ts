import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { CommandContext } from "../../../../src/cli/command.ts";
import {
  loadUserMachine,
  type UserMachine,
} from "../../../../src/cli/commands/start/user_machine.ts";
import type { StateMachine } from "../../../../src/core/state_machine/state_machine.ts";
import { defineStateMachine, type VersionedStateMachine } from "../../../../mod.ts";
import { acquireMachine } from "../../../../src/core/state_machine/machine_reuse.ts";
import { FakeHost } from "../../fake_host.ts";
import { encodePut } from "../../../kit/plain_put.ts";
import { toStore } from "../../../../src/core/state_machine/store_adapter.ts";

class Echo implements StateMachine {
  apply(command: Uint8Array): Uint8Array {
    return command.slice();
  }
  query(query: Uint8Array): Uint8Array {
    return query.slice();
  }
  *takeSnapshot(): Generator<Uint8Array, void> {}
  restoreSnapshot(): Promise<void> {
    return Promise.resolve();
  }
}

/** Loads the state machine of a file with this default export. */
function load(exported: unknown): Promise<UserMachine> {
  return loadBy(() => Promise.resolve({ default: exported }), "lib/my.echo.ts");
}

function loadBy(
  importing: () => Promise<Readonly<Record<string, unknown>>>,
  path = "lib/my.echo.ts",
): Promise<UserMachine> {
  const host = new FakeHost();
  host.files.set(path, "text");
  host.modules.set(path, importing);
  const program = { version: "1.2.3", commit: "", library: () => Promise.resolve({}) };
  return loadUserMachine({ host, program } as unknown as CommandContext, path);
}

describe("a user-defined state machine", () => {
  it("can be the result of defineStateMachine", async () => {
    const counter = defineStateMachine({ total: 0 }).command("add", (state) => state.total += 1);
    const { stateMachine } = await load(counter);
    assert.equal(stateMachine.refusal!(counter.encode.add()), null);
    assert.notEqual(stateMachine.refusal!(counter.encode.add().subarray(1)), null);
  });

  it("can be a class, a factory function or an object", async () => {
    const made = new Echo();
    for (const exported of [Echo, () => new Echo(), () => Promise.resolve(new Echo()), made]) {
      const { stateMachine, version } = await load(exported);
      assert.ok(stateMachine instanceof Echo);
      // The version includes the file's name and checksum, which reveals nodes with other code.
      assert.equal(version, "1.2.3+my-echo.3b8ba7c7");
    }
  });

  it("starts empty after an in-process restart, even if it keeps state in module variables", async () => {
    let count = 0;
    class Counter extends Echo {
      override apply(): Uint8Array {
        return Uint8Array.of(++count);
      }
      override *takeSnapshot(): Generator<Uint8Array, void> {
        yield Uint8Array.of(count);
      }
      override async restoreSnapshot(chunks?: AsyncIterable<Uint8Array>): Promise<void> {
        for await (const chunk of chunks!) count = chunk[0]!;
      }
    }
    for (let start = 1; start <= 3; start += 1) {
      const { stateMachine } = await load(Counter);
      const release = await acquireMachine(toStore(stateMachine));
      const result = stateMachine.apply(new Uint8Array(0), { index: 1, term: 1, logTimeMs: 0 });
      assert.deepEqual(result, Uint8Array.of(1));
      release();
    }
  });

  it("fails to load with an explanation if its export is invalid or throws", async () => {
    const wrong: readonly (readonly [exported: unknown, says: RegExp])[] = [
      [undefined, /^Cannot use lib\/my\.echo\.ts as the state machine: it has no default export$/],
      [5, /default export of .* as a state machine: it evaluates to 5$/],
      [{ apply: () => {} }, /: it has no query\(\) method$/],
      [() => "no", /: it evaluates to "no"$/],
    ];
    for (const [exported, pattern] of wrong) {
      await assert.rejects(load(exported), { name: "UsageError", message: pattern });
    }
    const thrower = (): never => {
      throw new Error("no licence");
    };
    const message = "Cannot load the state machine lib/my.echo.ts: no licence";
    await assert.rejects(load(thrower), { name: "UsageError", message });
    await assert.rejects(loadBy(async () => thrower()), { name: "UsageError", message });
  });

  it("receives the active version when it validates a command", async () => {
    const refusal = (_: Uint8Array, context: unknown): string => JSON.stringify(context);
    const { stateMachine } = await load(Object.assign(new Echo(), { refusal }));
    const told = (stateMachine as VersionedStateMachine).refusal!(new Uint8Array(1), {
      version: 2,
    });
    assert.equal(told, '{"version":2}');
  });

  it("never receives key-value commands, which could make every node throw", async () => {
    const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
    const command = encodePut("a", "1");
    const { stateMachine } = await load(
      class extends Echo {
        refusal(bytes: Uint8Array): string | null {
          return bytes.length === 1 ? null : "too long";
        }
      },
    );
    assert.match(stateMachine.refusal!(command)!, /not the key-value store: use raft propose/);
    assert.equal(stateMachine.refusal!(encode("5")), null);
    assert.equal(stateMachine.refusal!(encode("55")), "too long");
  });
});
