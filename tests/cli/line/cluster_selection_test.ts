import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { globalSettings } from "../../../src/cli/flags/global_settings.ts";
import { inheritedVariables } from "../../../src/cli/line/cluster_selection.ts";
import { resolveFields } from "../../../src/cli/settings/resolve_settings.ts";
import { FakeHost } from "../fake_host.ts";
import { LineWorld } from "../line_world.ts";
import { runLine } from "../run_line.ts";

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
      file: { path: "staging.json", values, duplicates: [], hasValidType: () => true },
    });
    assert.deepEqual(inheritedVariables({ resolvedGlobals, host: new FakeHost() }), {
      RAFT_CLUSTER: "staging",
      RAFT_TLS_DIR: "/here/certs",
      RAFT_CONFIG: "",
      RAFT_CHILD_CONFIG: "",
    });
  });

  it("does not let inherited endpoints override a file that it selects in RAFT_CONFIG", async () => {
    const exitOfChild = async (environment: Record<string, string>): Promise<number> => {
      const flags = { endpoints: "prod:1" };
      const resolvedGlobals = resolveFields(globalSettings, { flags, environment, file: null });
      const host = hostWithFile("");
      host.environment = environment;
      host.environment = { ...inheritedVariables({ resolvedGlobals, host }), RAFT_CONFIG: "f" };
      return (await runLine("put k v", { host })).exit;
    };
    assert.equal(await exitOfChild({}), 2);
    assert.equal(await exitOfChild({ RAFT_CONFIG: "prod.json" }), 2);
    // The parent's flag overrides the parent's own file.
    assert.equal(await exitOfChild({ RAFT_CONFIG: "f" }), 0);
  });
});

describe("a client", () => {
  it("rejects a cluster with another name, which a variable gives", async () => {
    const world = await LineWorld.withLeader(1);
    world.environment = { RAFT_CLUSTER: "staging" };
    await world.exec("put a 1", 8);
  });

  it("refuses a variable that contradicts the file of --config", async () => {
    const cases: [line: string, variables: Record<string, string>, exit: number][] = [
      ["put k v --config f", { RAFT_ENDPOINTS: "prod:1" }, 2],
      ["put k v --config f", { RAFT_ENDPOINTS: "a:1,prod:1" }, 2],
      ["put k v --config f", { RAFT_CLUSTER: "prod" }, 2],
      ["put k v --config f -e a:1", { RAFT_CLUSTER: "prod" }, 2],
      ["put k v --config f -e a:1", { RAFT_ENDPOINTS: "prod:1" }, 0],
      ["put k v --config f --cluster staging", { RAFT_CLUSTER: "prod" }, 0],
      ["put k v --config f", { RAFT_ENDPOINTS: "b:7238, a:1", RAFT_CLUSTER: "staging" }, 0],
      ["put k v", { RAFT_CONFIG: "f", RAFT_ENDPOINTS: "prod:1" }, 0],
      ["config show --config f", { RAFT_ENDPOINTS: "prod:1" }, 0],
      ["shell --config f", { RAFT_ENDPOINTS: "prod:1" }, 2],
    ];
    for (const [line, variables, exit] of cases) {
      const host = hostWithFile("put k v");
      host.environment = variables;
      assert.equal((await runLine(line, { host })).exit, exit, line + JSON.stringify(variables));
    }
  });

  it("does not read the backups of a cluster that contradicts the file of --config", async () => {
    const lines = [
      "backup ls b",
      "backup verify b",
      "backup restore b --data d",
      "export --from b",
    ];
    for (const line of lines) {
      const host = hostWithFile("");
      host.environment = { RAFT_CLUSTER: "prod" };
      const { exit, errors } = await runLine(`${line} --config f`, { host });
      assert.deepEqual([exit, errors.includes("RAFT_CLUSTER")], [2, true], line);
    }
  });

  it("uses the file of raft shell --config for each line", async () => {
    const host = hostWithFile("config show --field cluster");
    assert.equal((await runLine("shell --config f", { host })).output, "staging\n");
  });
});

function hostWithFile(input: string): FakeHost {
  const host = new FakeHost();
  host.files.set("f", JSON.stringify({ cluster: "staging", endpoints: ["a:1", "b"] }));
  host.standardInput.bytes = new TextEncoder().encode(input);
  return host;
}
