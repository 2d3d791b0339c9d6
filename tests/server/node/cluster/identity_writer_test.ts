import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SPACE_RETRY_MS } from "../../../../src/base/limits.ts";
import { IdentityWriter } from "../../../../src/server/node/cluster/identity_writer.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { NoSpaceError } from "../../../../src/core/storage/storage_errors.ts";
import type { Identity } from "../../../../src/wire/messages/storage_codec.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { SAMPLE_IDENTITY } from "../../../core/storage/sample_identity.ts";

const WRITTEN: Identity = { ...SAMPLE_IDENTITY, clusterName: "writer" };

/** An IdentityWriter whose disk is full until the test clears `error`. */
class Fixture {
  readonly clock = new DriverClock();
  readonly failures: Error[] = [];
  error: Error | null = new NoSpaceError(512, new FileError("ENOSPC", "identity", "It is full"));
  tries = 0;
  readonly directory = {
    identity: WRITTEN,
    saveIdentity: async (identity: Identity): Promise<void> => {
      this.tries += 1;
      if (this.error !== null) throw this.error;
      this.directory.identity = identity;
    },
  };
  readonly writer = new IdentityWriter(
    {
      directory: this.directory,
      clock: this.clock,
      logger: silentLogger,
      fail: (error: Error) => void this.failures.push(error),
    } as unknown as ConstructorParameters<typeof IdentityWriter>[0],
  );
}

describe("IdentityWriter", () => {
  it("waits for free space and keeps the changes in order", async () => {
    const fixture = new Fixture();
    void fixture.writer.save({ clusterName: "first", joinIndex: 77 });
    void fixture.writer.save({ clusterName: "second" });
    await fixture.clock.runUntilIdle();
    await fixture.clock.pass(3 * SPACE_RETRY_MS);
    assert.equal(fixture.directory.identity.clusterName, "writer");
    assert.ok(fixture.tries >= 3, `tried ${fixture.tries} times`);
    fixture.error = null;
    await fixture.clock.pass(SPACE_RETRY_MS);
    assert.deepEqual(fixture.directory.identity, {
      ...WRITTEN,
      clusterName: "second",
      joinIndex: 77,
    });
    assert.deepEqual([fixture.failures, fixture.clock.waiting], [[], 0]);
  });

  it("stops with the node and leaves no timer running", async () => {
    const fixture = new Fixture();
    fixture.writer.save({}).catch(() => {});
    await fixture.clock.runUntilIdle();
    assert.equal(fixture.clock.waiting, 1);
    await fixture.writer.close();
    assert.deepEqual([fixture.clock.waiting, fixture.tries], [0, 2]);
  });

  it("does not retry errors other than a full disk", async () => {
    const fixture = new Fixture();
    fixture.error = new FileError("EIO", "identity", "It is broken");
    fixture.writer.save({}).catch(() => {});
    await fixture.clock.runUntilIdle();
    await fixture.clock.pass(3 * SPACE_RETRY_MS);
    assert.deepEqual([fixture.tries, fixture.failures], [1, [fixture.error]]);
  });
});
