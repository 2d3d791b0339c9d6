/** Detects from configurations that a log and snapshots belong to another data directory. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { foreignInstance } from "../../../../src/core/storage/directory/log_owner.ts";
import type { Identity } from "../../../../src/wire/messages/storage_codec.ts";
import { bindingTo } from "../log/damaged_log.ts";
import { SAMPLE_IDENTITY } from "../sample_identity.ts";

const OWN = "ab".repeat(16);
const ANOTHER = "ee".repeat(16);
const own = bindingTo({ nodeId: 1, instanceId: OWN });
const another = bindingTo({ nodeId: 1, instanceId: ANOTHER });

const INITIAL_MEMBER: Identity = { ...SAMPLE_IDENTITY, instanceId: OWN, members: own.voters };

describe("foreignInstance", () => {
  it("returns the foreign data directory id if the log's configurations list this node only with a directory other than its own", () => {
    assert.equal(foreignInstance(INITIAL_MEMBER, [another]), ANOTHER);
    const stranger = bindingTo({ nodeId: 2, instanceId: OWN });
    assert.equal(foreignInstance(INITIAL_MEMBER, [another, stranger]), ANOTHER);
  });

  it("returns null if any configuration records this node's own instance id, or none records an instance id for the node", () => {
    const unbound = bindingTo({ nodeId: 1, instanceId: "" });
    const others = bindingTo({ nodeId: 2, instanceId: ANOTHER });
    for (const found of [[], [own], [another, own], [own, another], [unbound], [others]]) {
      assert.equal(foreignInstance(INITIAL_MEMBER, found), null);
    }
  });

  it("returns null if the log may end before the entry that made this data directory a member", () => {
    const cases: Partial<Identity>[] = [
      { born: false },
      { replaces: ["dd".repeat(16)], born: false },
      { replaces: ["dd".repeat(16)] },
      { joinIndex: 7 },
      { members: [] },
      { members: another.voters },
    ];
    for (const identity of cases) {
      assert.equal(foreignInstance({ ...INITIAL_MEMBER, ...identity }, [another]), null);
    }
  });
});
