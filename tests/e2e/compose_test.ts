/** Checks compose.yaml and the Containerfile. The Compose guide's test runs their commands. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { needsLinux, needsTool } from "../kit/tools.ts";
import { TestAuthority } from "./kit/certificates.ts";
import { allInstructions, imageInstructions, readComposeFile } from "./kit/compose_file.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, type Json, raftCommand, runRaft } from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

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

  it("neither put a secret into the image nor open its nodes", () => {
    assert.doesNotMatch(imageInstructions("Containerfile").join("\n"), /secret|insecure/i);
    assert.doesNotMatch(JSON.stringify(readComposeFile()), /insecure/i);
  });

  it("publish ports only on loopback", () => {
    const ports = Object.values(readComposeFile().services).flatMap(({ ports }) => ports ?? []);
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
        ports?.map((port: Json) => `${port["host_ip"]}:${port.published}:${port.target}`),
        service.ports,
      );
      assert.deepEqual(
        volumes.map((one: Json) => `${one.source}:${one.target}${one["read_only"] ? ":ro" : ""}`),
        service.volumes,
      );
    }
  });
});

describe("the image of a release", () => {
  it("is not built from a folder with several packages", { skip: needsLinux() }, () => {
    using folder = temporaryFolder();
    const instructions = allInstructions("scripts/release/Containerfile");
    // A pattern with a file as its destination would silently keep one of the matches.
    assert.match(instructions.find((line) => /^COPY .*\.deb/.test(line))!, /\/$/);
    const check = instructions.find((line) => line.startsWith("RUN "))!.slice("RUN ".length);
    const exits = ["0.9.0", "0.10.0"].map((version) => {
      writeFileSync(join(folder.path, `raft_${version}_amd64.deb`), "");
      return spawnSync("sh", ["-c", check], { cwd: folder.path }).status;
    });
    assert.deepEqual(exits, [0, 1]);
  });
});

describe("the image's health check", () => {
  const options = { skip: needsLinux(), timeout: TEST_TIMEOUT_MS };

  /** Runs the check with a shell function in place of the program. */
  function runCheck(raft: string, environment: Readonly<Record<string, string>>) {
    const check = imageInstructions("Containerfile").find((line) => line.startsWith("HEALTHCHECK"))!
      .replace(/^.*? CMD /, "");
    return runRaft([`raft() { ${raft}; }; ${check}`], { command: ["sh", "-c"], environment });
  }

  it("connects to loopback instead of a wildcard address", options, async () => {
    const hosts = {
      "0.0.0.0": "127.0.0.1",
      "[::]": "127.0.0.1",
      "[::1]": "[::1]",
    };
    for (const [host, expected] of Object.entries(hosts)) {
      const { stderr } = await runCheck('echo "$4" >&2', { RAFT_LISTEN: `${host}:7000` });
      assert.equal(stderr.trim(), `${expected}:7000`);
    }
  });

  // On Linux, 127.0.0.2 is on the loopback interface, but localhost does not lead to it.
  const cases = [
    { title: "one address", host: "127.0.0.2", checked: "127.0.0.2", hasTls: false },
    { title: "one address and TLS", host: "127.0.0.2", checked: "127.0.0.2", hasTls: true },
    { title: "the default address and TLS", host: "127.0.0.1", checked: "0.0.0.0", hasTls: true },
  ];
  for (const { title, host, checked, hasTls } of cases) {
    it(`shows whether a node runs, with ${title}`, options, async () => {
      const bench = new Workbench();
      try {
        const [port] = await findFreePorts(1);
        const listen = `${host}:${port}`;
        const environment = {
          ...hasTls ? await issueCertificates(bench, host) : plainVariables,
          RAFT_LISTEN: `${checked}:${port}`,
        };
        const node = bench.start(
          "1",
          ["--id", "1", "--bootstrap", "--listen", listen],
          environment,
        );
        assertExit(await runRaft(["wait", "leader", "-e", listen, "-t", "1m"], { environment }), 0);
        const raft = `${raftCommand.map((word) => `'${word}'`).join(" ")} "$@"`;
        assertExit(await runCheck(raft, environment), 0);
        // A certificate that the check rejects still shows that the node responds.
        const stranger = await (await TestAuthority.create()).client(bench.path("other"), "admin");
        if (hasTls) assertExit(await runCheck(raft, { ...environment, RAFT_TLS_DIR: stranger }), 0);
        await node.kill();
        assertExit(await runCheck(raft, { ...environment, RAFT_TIMEOUT: "1s" }), 1);
      } finally {
        await bench.dispose();
      }
    });
  }
});

/** Issues the certificates of node 1 and of a client, and returns the variable that selects them. */
async function issueCertificates(bench: Workbench, host: string): Promise<Record<string, string>> {
  const authority = await TestAuthority.create();
  await authority.node(bench.path("tls"), 1, { hosts: [host] });
  return { RAFT_TLS_DIR: await authority.client(bench.path("tls"), "admin") };
}
