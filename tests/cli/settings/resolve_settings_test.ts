import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  checkConfigurationFile,
  parseConfigurationFile,
} from "../../../src/cli/settings/read_configuration.ts";
import {
  resolveFields,
  resolveSettings,
  type SettingSources,
} from "../../../src/cli/settings/resolve_settings.ts";
import {
  crlfWarnings,
  isServiceVariable,
  unknownVariableWarnings,
} from "../../../src/cli/settings/variable_warnings.ts";
import { configurationJsonSchema } from "../../../src/cli/flags/configuration_file.ts";
import { configurableFields } from "../../../src/cli/flags/configuration_file.ts";
import { globalSettings } from "../../../src/cli/flags/global_settings.ts";
import { integer, settings } from "../../../src/cli/flags/settings.ts";
import { startSettings } from "../../../src/cli/flags/start_settings.ts";
import type { UsageError } from "../../../src/base/usage_error.ts";
import {
  SNAPSHOT_BYTES_DEFAULT,
  SNAPSHOT_EVERY_DEFAULT,
  TRAILING_ENTRIES_DEFAULT,
} from "../../../src/base/limits.ts";

function sources(fields: Partial<SettingSources> = {}): SettingSources {
  return { flags: {}, environment: {}, file: null, ...fields };
}

const file = parseConfigurationFile("raft.json", '{"timeout":"3s","endpoints":["c:3","d:4"]}');

describe("resolveSettings", () => {
  it("uses the defaults if nothing is set", () => {
    const values = resolveSettings(globalSettings, sources());
    assert.deepEqual(values.endpoints, ["127.0.0.1:7238"]);
    assert.equal(values.timeoutMs, 5000);
    assert.equal(values.output, "text");
    assert.deepEqual(values.consistency, { level: "linearizable", maxAgeMs: 0 });
    assert.equal(values.field, undefined);
    assert.equal(values.quiet, false);
  });

  it("prefers a flag, then the environment, then the file, then the default", () => {
    const environment = { RAFT_TIMEOUT: "2s", RAFT_ENDPOINTS: "b:2" };
    const flags = { timeoutMs: "1s" };
    const timeout = (fields: Partial<SettingSources>): number =>
      resolveSettings(globalSettings, sources(fields)).timeoutMs;
    assert.equal(timeout({ flags, environment, file }), 1000);
    assert.equal(timeout({ environment, file }), 2000);
    assert.equal(timeout({ file }), 3000);
    assert.equal(timeout({}), 5000);
  });

  it("reads an array in the file as a list", () => {
    assert.deepEqual(resolveSettings(globalSettings, sources({ file })).endpoints, ["c:3", "d:4"]);
  });

  it("ignores an empty variable", () => {
    const environment = { RAFT_TIMEOUT: "" };
    assert.equal(resolveSettings(globalSettings, sources({ environment })).timeoutMs, 5000);
  });

  it("strips a trailing carriage return from values, but not from names", () => {
    const environment = {
      RAFT_OUTPUT: "json\r",
      RAFT_TIMEOUT: "2s\r",
      RAFT_ENDPOINTS: "b:2\r",
      RAFT_TLS_DIR: "\r",
      RAFT_CLUSTER: "blue\r",
    };
    const values = resolveSettings(globalSettings, sources({ environment }));
    assert.deepEqual([values.output, values.timeoutMs, values.endpoints], ["json", 2000, ["b:2"]]);
    // The name is not trimmed, because a cluster may have been bootstrapped with it.
    assert.equal(values.cluster, "blue\r");
    const warnings = crlfWarnings(environment);
    assert.deepEqual(warnings.map((line) => /(\w+) ends with/.exec(line)?.[1]), [
      "RAFT_CLUSTER",
    ]);
    assert.equal(values.tlsDir, undefined, "an empty value is unset");
  });

  it("suggests removing quotes that are part of a value", () => {
    const environment = { RAFT_TIMEOUT: '"3s"' };
    assert.throws(
      () => resolveSettings(globalSettings, sources({ environment })),
      ({ fix }: UsageError) => /remove the quotes/.test(fix[0] ?? ""),
    );
  });

  it("names the source of an invalid value", () => {
    const resolve = (fields: Partial<SettingSources>) => () =>
      resolveSettings(globalSettings, sources(fields));
    assert.throws(resolve({ flags: { timeoutMs: "5" } }), /--timeout: .*the unit is missing/);
    assert.throws(resolve({ environment: { RAFT_TIMEOUT: "x" } }), /RAFT_TIMEOUT: /);
    const wrong = parseConfigurationFile("f.json", '{"timeout":7}');
    assert.throws(resolve({ file: wrong }), /f.json: timeout: .*the unit is missing/);
  });

  it("parses every form of --consistency", () => {
    const read = (consistency: string) =>
      resolveSettings(globalSettings, sources({ flags: { consistency } })).consistency;
    assert.deepEqual(read("stale"), { level: "stale", maxAgeMs: 0 });
    assert.deepEqual(read("stale:500ms"), { level: "stale", maxAgeMs: 500 });
    assert.deepEqual(read("lease"), { level: "lease", maxAgeMs: 0 });
    assert.throws(() => read("fresh"), /Cannot use "fresh" as a consistency/);
    assert.throws(() => read("lease:5s"), /Cannot use/);
    for (const age of ["0ms", "0s"]) {
      assert.throws(() => read(`stale:${age}`), /Cannot use "stale:0m?s" .*MAX_AGE is below 1ms/);
    }
  });

  it("rejects a missing required setting", () => {
    const needing = settings({ id: integer({ summary: "An id", min: 1 }) });
    assert.throws(() => resolveSettings(needing, sources()), /--id is missing/);
  });

  it("reads the settings of a node from the environment", () => {
    const environment = { RAFT_ID: "3", RAFT_BOOTSTRAP: "true", RAFT_SEGMENT_BYTES: "1MiB" };
    const values = resolveSettings(startSettings, sources({ environment }));
    assert.equal(values.id, 3);
    assert.equal(values.bootstrap, true);
    assert.equal(values.segmentBytes, 2 ** 20);
  });
});

describe("snapshot settings", () => {
  it("default to the library's values, and reject a snapshotEvery or snapshotBytes that is too small", () => {
    const values = resolveSettings(startSettings, sources({ flags: { id: "1" } }));
    assert.equal(values.snapshotEvery, SNAPSHOT_EVERY_DEFAULT);
    assert.equal(values.snapshotBytes, SNAPSHOT_BYTES_DEFAULT);
    const read = (flags: Record<string, string>) =>
      resolveSettings(startSettings, sources({ flags: { id: "1", ...flags } }));
    assert.equal(read({ snapshotEvery: "500" }).snapshotEvery, 500);
    assert.equal(values.trailingEntries, TRAILING_ENTRIES_DEFAULT);
    assert.equal(read({ trailingEntries: "0" }).trailingEntries, 0);
    assert.equal(read({ snapshotBytes: "1MiB" }).snapshotBytes, 2 ** 20);
    assert.throws(() => read({ snapshotEvery: "0" }), /Cannot use "0"/);
    assert.throws(() => read({ snapshotBytes: "1KiB" }), /Cannot use "1KiB"/);
  });
});

describe("resolveFields", () => {
  it("reports the source of each value", () => {
    const all = resolveFields(
      globalSettings,
      sources({ flags: { output: "json" }, environment: { RAFT_CONSISTENCY: "lease" }, file }),
    );
    const bySource = Object.fromEntries(all.map(({ field, source }) => [field.key, source]));
    assert.equal(bySource["output"], "flag");
    assert.equal(bySource["consistency"], "environment");
    assert.equal(bySource["timeoutMs"], "file");
    assert.equal(bySource["color"], "default");
    assert.equal(bySource["field"], "unset");
  });
});

describe("unknownVariableWarnings", () => {
  it("suggests the closest known variable", () => {
    const [line, ...rest] = unknownVariableWarnings({
      RAFT_ENDPOINT: "x",
      RAFT_TIMEOUT: "5s",
      HOME: "/",
    });
    assert.match(line ?? "", /RAFT_ENDPOINT is not a known setting.*did you mean RAFT_ENDPOINTS\?/);
    assert.deepEqual(rest, []);
  });

  it("ignores Kubernetes service variables, but still reports typos", () => {
    const environment: Record<string, string> = { RAFT_ENDPOINT: "x", RAFT_ETCD_PORT: "2379" };
    for (const service of ["RAFT", "RAFT_CLIENT", "RAFT_HTTP", "RAFT_TLS"]) {
      environment[`${service}_SERVICE_HOST`] = "10.96.0.7";
      for (const end of ["", "_RAFT", "_HTTP_PAGES"]) {
        environment[`${service}_SERVICE_PORT${end}`] = "7238";
      }
      for (const end of ["", "_7238_TCP", "_7238_TCP_PROTO", "_7238_TCP_PORT", "_53_UDP_ADDR"]) {
        environment[`${service}_PORT${end}`] = "tcp://10.96.0.7:7238";
      }
    }
    const named = unknownVariableWarnings(environment).map((line) => line.split(" ")[1]);
    assert.deepEqual(named, ["RAFT_ENDPOINT", "RAFT_ETCD_PORT"]);
    assert.equal(unknownVariableWarnings({ RAFT_PORT: "7238", RAFT_NAME: "a" }).length, 2);
  });

  it("no setting's environment variable has a name that Kubernetes could inject for a service", () => {
    const everyService = new Proxy({}, { get: () => "10.96.0.7" });
    const names = configurableFields().flatMap(({ environment }) => environment ?? []);
    assert.deepEqual(names.filter((name) => isServiceVariable(name, everyService)), []);
  });

  it("accepts the variables that raft passes to child processes", () => {
    assert.deepEqual(unknownVariableWarnings({ RAFT_LOCK_TOKEN: "1", RAFT_CONFIG: "f" }), []);
  });
});

describe("parseConfigurationFile", () => {
  it("rejects anything but a JSON object of known settings", () => {
    assert.throws(() => parseConfigurationFile("f", "{"), /as JSON/);
    assert.throws(() => parseConfigurationFile("f", "[]"), /expected a JSON object/);
    assert.throws(() => parseConfigurationFile("f", '{"timout":"5s"}'), /unknown setting "timout"/);
  });
});

describe("checkConfigurationFile", () => {
  it("checks every value", () => {
    const good =
      '{"$schema":"x","id":1,"heartbeat":"50ms","peers":"1=a:1,2=b:2","bootstrap":false}';
    assert.deepEqual(
      checkConfigurationFile(parseConfigurationFile("f", good)),
      ["id", "bootstrap", "peers", "heartbeat"],
    );
    const bad = parseConfigurationFile("f", '{"id":1,"heartbeat":50}');
    assert.throws(() => checkConfigurationFile(bad), /f: heartbeat: /);
    const nested = parseConfigurationFile("f", '{"apiAllowHost":[{"name":"a"}]}');
    assert.throws(() => checkConfigurationFile(nested), /f: apiAllowHost: /);
  });
});

describe("configurationJsonSchema", () => {
  it("has every configurable setting with its default", () => {
    const schema = configurationJsonSchema() as {
      properties: Record<string, { default?: string; enum?: string[]; description?: string }>;
    };
    assert.equal(schema.properties["timeout"]?.default, "5s");
    assert.deepEqual(schema.properties["output"]?.enum, ["text", "json", "table", null]);
    assert.ok(schema.properties["electionTimeout"]?.description);
    assert.equal(schema.properties["json"], undefined);
  });
});
