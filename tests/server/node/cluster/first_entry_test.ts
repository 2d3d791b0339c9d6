/**
 * Every initial member writes the first entry itself, so all releases must write the same bytes.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, it } from "node:test";
import { Formation } from "../../../../src/server/node/cluster/formation.ts";
import { FORMAT_MAX } from "../../../../src/base/types.ts";
import { encodeConfiguration } from "../../../../src/wire/messages/storage_codec.ts";

const members = [1, 2, 3].map((id) => ({
  id,
  address: `m${id}:7238`,
  instanceId: String(id).repeat(32),
}));

describe("Formation with agreed initial members", () => {
  it("writes a first entry whose bytes depend on neither settings nor release", () => {
    const stateMachine = { machineVersions: { oldest: 2, newest: 3 } };
    const all = [{ holdFormat: true }, { formatMax: FORMAT_MAX + 1 }, { stateMachine }];
    for (const [at, { id: nodeId, instanceId }] of members.entries()) {
      const node = {
        directory: { identity: { nodeId, instanceId, members, isAgreed: true, formatVersion: 1 } },
        options: all[at],
      };
      const [first] =
        new Formation(node as unknown as ConstructorParameters<typeof Formation>[0], members)
          .initialLog().configurations;
      const bytes = encodeConfiguration(first!.configuration);
      assert.equal(first!.configuration.format, 8);
      assert.equal(
        createHash("sha256").update(bytes).digest("hex").slice(0, 16),
        "a0b9d3b7438da6f2",
      );
    }
  });
});
