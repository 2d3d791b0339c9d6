/** Snapshot handling that `CommandGate` does on behalf of a state machine. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, StorageError } from "../../../src/base/errors.ts";
import { crc32 } from "../../../src/base/crypto/checksum.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { makeRequestId } from "../../../src/wire/messages/command_id.ts";
import { joinChunks } from "../../../src/core/state_machine/machine_snapshot.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import {
  type SnapshotFrameMemory,
  SnapshotFrameWriter,
} from "../../../src/core/state_machine/snapshot_frames.ts";
import type { ApplyContext, StateMachine } from "../../../src/core/state_machine/state_machine.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand } from "../../../src/wire/key_value/kv_messages.ts";
import { allChunks } from "./async_chunks.ts";

const encode = (text: string) => new TextEncoder().encode(text);

/** Keeps the last command and every context that it receives. */
class Register implements StateMachine {
  value = encode("nothing");
  readonly contexts: ApplyContext[] = [];

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    this.contexts.push(context);
    // Mutate in place on purpose: a snapshot must not be affected.
    this.value.set(command.subarray(0, this.value.length));
    return this.value;
  }

  query(): Uint8Array {
    return this.value;
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield this.value;
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.value = await joinChunks(chunks);
  }
}

class RegisterWorld {
  readonly register = new Register();
  readonly gate = new CommandGate(this.register);
  #index = 0;
  readonly #context = { index: 0, term: 1, logTimeMs: 0 };

  apply(command: string): void {
    this.#context.index = this.#index += 1;
    const id = makeRequestId(1, new Uint8Array(10).fill(this.#index));
    this.gate.applyEntry(encodeCommandPayload(id, encode(command)), this.#context);
  }

  snapshot(): Uint8Array[] {
    return allChunks(this.gate.takeSnapshot());
  }
}

async function* each(chunks: readonly Uint8Array[], error?: Error) {
  yield* chunks;
  if (error !== undefined) throw error;
}

describe("the snapshot of a state machine", () => {
  it("captures the state at its start, even if it is read after a write", async () => {
    const world = new RegisterWorld();
    world.apply("before!");
    const chunks = world.gate.takeSnapshot();
    world.apply("after!!");
    const restored = new RegisterWorld();
    await restored.gate.restoreSnapshot(each(allChunks(chunks)));
    assert.deepEqual(restored.register.value, encode("before!"));
  });

  it("splits large chunks so that each one is fast to write", () => {
    const world = new RegisterWorld();
    world.register.value = new Uint8Array(1_000_000);
    const lengths = world.snapshot().map(({ length }) => length);
    assert.ok(Math.max(...lengths) <= 65_536);
    assert.ok(lengths.reduce((sum, length) => sum + length) > 1_000_000);
  });

  it("has the same bytes if its chunk buffers are reused, and never overwrites buffers that the state machine owns", () => {
    const own = Uint8Array.from({ length: 65_536 }, (_, at) => at);
    const machine = Object.assign(new KeyValueStore(), {
      takeSnapshotInParts: (memory?: SnapshotFrameMemory) => {
        const writer = new SnapshotFrameWriter({ name: "large", kind: 9, version: 1 }, memory);
        writer.putBytes(new Uint8Array(300_000).fill(7));
        writer.finish();
        const frames = (function* () {
          for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
        })();
        return { main: [own, own][Symbol.iterator](), apart: frames };
      },
    });
    const draw = (isGivenBack: boolean): number[] => {
      const chunks = new CommandGate(machine).takeSnapshot();
      const checksums: number[] = [];
      for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
        checksums.push(crc32(next.value));
        if (isGivenBack) chunks.giveBack(next.value);
      }
      return checksums;
    };
    assert.deepEqual(draw(true), draw(false));
    assert.equal(own[200], 200);
  });

  it("reuses the buffers of the previous snapshot without leaking old bytes", () => {
    const store = new KeyValueStore();
    const gate = new CommandGate(store);
    const draw = (valueBytes: number) => {
      const value = new Uint8Array(valueBytes).fill(valueBytes);
      const put = { type: "put", key: Uint8Array.of(1), value, condition: { type: "none" } };
      store.apply(encodeKvCommand(put as KvCommand), { index: valueBytes, term: 1, logTimeMs: 1 });
      const wanted = Array.from(
        { [Symbol.iterator]: () => new CommandGate(store).takeSnapshot() },
        (chunk) => crc32(chunk),
      );
      const chunks = gate.takeSnapshot();
      const buffers = new Set<ArrayBufferLike>();
      for (const chunk of { [Symbol.iterator]: () => chunks }) {
        assert.equal(crc32(chunk), wanted.shift());
        if (chunk.length > 1_000) buffers.add(chunk.buffer);
        chunks.giveBack(chunk);
      }
      return buffers;
    };
    const [first] = draw(2_001);
    const [second] = draw(3_002);
    assert.ok(first !== undefined && first === second);
  });

  it("comes from takeSnapshot if a key-value store subclass overrides it", async () => {
    class CountingStore extends KeyValueStore {
      takenCount = 0;

      override takeSnapshot(): Iterator<Uint8Array, void> {
        this.takenCount += 1;
        return super.takeSnapshot();
      }
    }
    const store = new CountingStore();
    const chunks = new CommandGate(store).takeSnapshot();
    const restored = new CommandGate(new KeyValueStore());
    await restored.restoreSnapshot(each(allChunks(chunks)));
    assert.equal(store.takenCount, 1);
  });

  it("is rejected with a clear error if it is not an iterator of bytes", () => {
    const taken = (value: unknown) => () => {
      const register = new Register();
      register.takeSnapshot = () => value as Generator<Uint8Array, void>;
      new CommandGate(register).takeSnapshot();
    };
    assert.throws(taken([encode("a")]), /takeSnapshot returned an array, expected an iterator/);
    assert.throws(
      taken(["text"].values()),
      /takeSnapshot yielded "text" as a chunk, expected a Uint8/,
    );
  });
});

describe("restoring a state machine", () => {
  it("reports the cause and a fix if restoreSnapshot fails", async () => {
    const world = new RegisterWorld();
    const chunks = world.snapshot();
    world.register.restoreSnapshot = () => Promise.reject(new SyntaxError("Unexpected token n"));
    await assert.rejects(world.gate.restoreSnapshot(each(chunks)), (error) => {
      assert.ok(error instanceof BadDataError && error.cause instanceof SyntaxError);
      assert.match(error.message, /cannot restore the snapshot: Unexpected token n/);
      assert.match(error.fix.join(), /the state machine that took the snapshot/);
      return true;
    });
  });

  it("fails with the read error even if the machine hides or replaces it", async () => {
    const unreadable = new StorageError("Cannot read the disk");
    const world = new RegisterWorld();
    const chunks = world.snapshot();
    const careless = [
      (read: AsyncIterable<Uint8Array>) => joinChunks(read).then(() => {}, () => {}),
      (read: AsyncIterable<Uint8Array>) =>
        joinChunks(read).then(() => {}, () => Promise.reject(new Error("No luck"))),
      async () => {},
    ];
    for (const restore of careless) {
      world.register.restoreSnapshot = restore;
      await assert.rejects(world.gate.restoreSnapshot(each(chunks, unreadable)), unreadable);
    }
  });
});

it("a state machine may keep the context object passed to apply, because later commands do not modify it", () => {
  const world = new RegisterWorld();
  for (const command of ["one", "two"]) world.apply(command);
  assert.deepEqual(world.register.contexts.map(({ index }) => index), [1, 2]);
});
