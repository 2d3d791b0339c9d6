import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { globalSettings } from "../../../../src/core/config/global_settings.ts";
import { inheritedVariables } from "../../../../src/tools/cli/line/cluster_selection.ts";
import { resolveFields } from "../../../../src/tools/cli/settings/resolve_settings.ts";
import { FakeHost } from "../fake_host.ts";
import { LineWorld } from "../line_world.ts";

describe("the command after --", () => {
  for (const line of ["lock a", "elect a", "once a --within 1m", "watch a --initial"]) {
    it(`inherits the endpoints of raft ${line}, but no timeout`, async () => {
      const world = await LineWorld.withLeader(1);
      await world.exec("put a 1");
      const endpoints = world.endpoints.join(",");
      world.endpoints = ["other.invalid:1"];
      world.start(`${line} -e ${endpoints} -t 1m -- work`);
      await world.until(() => world.programs.length === 1, { what: "the command" });
      const { RAFT_ENDPOINTS, RAFT_TIMEOUT } = world.programs[0]!.environment;
      assert.deepEqual([RAFT_ENDPOINTS, RAFT_TIMEOUT], [endpoints, undefined]);
    });
  }

  it("inherits the values of --config with absolute paths, and not the replaced file", () => {
    const values = { cluster: "staging", tlsDir: "certs", timeout: "1s" };
    const resolvedGlobals = resolveFields(globalSettings, {
      flags: { config: "staging.json" },
      environment: { RAFT_CONFIG: "prod.json" },
      file: { path: "staging.json", values, duplicates: [] },
    });
    assert.deepEqual(inheritedVariables({ resolvedGlobals, host: new FakeHost() }), {
      RAFT_CLUSTER: "staging",
      RAFT_TLS_DIR: "/here/certs",
      RAFT_CONFIG: "",
    });
  });
});
