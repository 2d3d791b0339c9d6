/** Checks compose.yaml and the Containerfile. The Compose guide's test runs their commands. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { needsTool } from "../kit/tools.ts";
import { imageInstructions, readComposeFile } from "./kit/compose_file.ts";
import type { Json } from "./kit/run_raft.ts";

describe("the container files", () => {
  it("for a source build and for a release define the same final image", () => {
    const [fromSource, fromRelease] = ["Containerfile", "scripts/release/Containerfile"].map(
      (path) => imageInstructions(path).map((line) => line.replace(/^COPY --from=\S+ \S+/, "")),
    );
    assert.deepEqual(fromSource, fromRelease);
  });

  it("put the license notices into the image", () => {
    assert.ok(imageInstructions("Containerfile").some((line) => /^COPY .*LICENSES/.test(line)));
  });

  it("publish ports only on loopback", () => {
    const ports = Object.values(readComposeFile().services).flatMap(({ ports }) => ports);
    for (const port of ports) assert.match(port, /^127\.0\.0\.1:\d+:\d+$/);
  });

  it("are parsed identically by Compose and by the tests' own parser", {
    skip: needsTool("docker-compose"),
  }, () => {
    const words = ["--file", "compose.yaml", "config", "--format", "json"];
    const config = JSON.parse(execFileSync("docker-compose", words, { encoding: "utf8" }));
    for (const [name, service] of Object.entries(readComposeFile().services)) {
      const { environment, healthcheck, ports, volumes } = config.services[name];
      assert.deepEqual(environment, service.environment);
      assert.deepEqual(healthcheck.test, service.healthcheck.test);
      assert.deepEqual(
        ports.map((port: Json) => `${port["host_ip"]}:${port.published}:${port.target}`),
        service.ports,
      );
      assert.deepEqual(
        volumes.map(({ source, target }: Json) => `${source}:${target}`),
        service.volumes,
      );
    }
  });
});
