/**
 * Runs the programs of examples/ against the installed package. Each example runs as three
 * processes: one on Node, one on Deno and one on Bun.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../src/client/raft_client.ts";
import { Raft } from "../../src/server/library/raft.ts";
import { sliceOf } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { copyExamples, createProject, runners } from "./kit/installed_package.ts";
import { OwnProcess } from "./kit/own_process.ts";

const project = await createProject();
copyExamples(project.path);
const limit = { timeout: TEST_TIMEOUT_MS };

/** Returns the command for an example. The id selects the runtime. */
function commandOf(id: number, example: string): readonly string[] {
  if (id === 1) return [...runners.Node, example];
  return [...runners[id === 2 ? "Deno" : "Bun"], example];
}

class Program {
  static #count = 0;
  readonly #logPath = join(project.path, `${Program.#count++}.log`);
  readonly #process: OwnProcess;
  #seen = 0;

  constructor(command: readonly string[], variables = {}) {
    const logPath = this.#logPath;
    const environment = { ...process.env, TIMEOUT_MS: String(WAIT_MAX_MS), ...variables };
    this.#process = new OwnProcess({ command, folder: project.path, logPath, environment });
  }

  static start(id: number, [example = "", ...args]: readonly string[], variables = {}): Program {
    return new Program([...commandOf(id, example), ...args], variables);
  }

  get printed(): string {
    return readFileSync(this.#logPath, "utf8");
  }

  /** Writes a line to standard input and returns the next line of output. */
  async sendLine(line: string): Promise<string> {
    this.#process.write(`${line}\n`);
    const [sendLine] = await this.prints(/.*\n/);
    return sendLine.trim();
  }

  /** Waits for matching output after the end of the previous match. */
  async prints(pattern: RegExp): Promise<RegExpExecArray> {
    const found = await eventually({
      what: String(pattern),
      look: () => {
        const match = pattern.exec(this.printed.slice(this.#seen));
        assert(match !== null || this.#process.isRunning, `It exited: ${this.printed}`);
        return match;
      },
    });
    this.#seen += found.index + found[0].length;
    return found;
  }

  kill(): Promise<void> {
    return this.#process.kill();
  }

  /** Sends SIGTERM and waits for a clean exit. */
  stop(): Promise<string> {
    this.#process.signal("SIGTERM");
    return this.ends();
  }

  /** Waits for exit code 0 and returns the output. */
  async ends(): Promise<string> {
    assert.deepEqual(await this.#process.ended, { code: 0, signal: null }, this.printed);
    return this.printed;
  }
}

async function chooseNodes(): Promise<string[]> {
  return (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
}

/** Starts a mail service that records the key of each request, and fails until `isUp` is set. */
async function startMailService() {
  const server = createServer(({ headers }, response) => {
    service.keys.add(headers["idempotency-key"]);
    response.writeHead(service.isUp ? 200 : 503).end();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const service = { url, keys: new Set(), isUp: false, close: (): void => void server.close() };
  return service;
}

describe("the examples", () => {
  after(() => project.remove());

  it(
    "counter.ts keeps one total on three nodes, even if one is killed",
    limit,
    async () => {
      const nodes = await chooseNodes();
      const start = (id: number): Program =>
        Program.start(id, ["counter.ts", String(id), ...nodes]);
      const [one, two, three] = [start(1), start(2), start(3)];
      for (const program of [one, two, three]) await program.prints(/add:\n/);
      assert.equal(await one.sendLine("5"), "total: 5");
      assert.match(await two.sendLine("no number"), /\(applied: no\)$/);
      assert.equal(await three.sendLine("-2"), "total: 3");
      await one.kill();
      assert.equal(await two.sendLine("10"), "total: 13");
      const again = start(1);
      await again.prints(/add:\n/);
      assert.equal(await again.sendLine("1"), "total: 14");
      await Promise.all([again, two, three].map((program) => program.stop()));
    },
  );

  it("cron.ts runs each node-cron task on only one of three processes", limit, async () => {
    const [address = ""] = await chooseNodes();
    const dataPath = join(project.path, "cron-data");
    const formation = { kind: "bootstrap" } as const;
    const node = await Raft.start({ nodeId: 1, dataPath, listen: address, formation });
    const programs = [1, 2, 3].map((id) => Program.start(id, ["cron.ts", address, "* * * * * *"]));
    for (const program of programs) await program.prints(/waiting for the next scheduled run/);
    const reports = () =>
      programs.flatMap(({ printed }) => printed.match(/^report for .*/gm) ?? []);
    const before = reports().length;
    await eventually({ what: "two reports", look: () => reports().length >= before + 2 || null });
    await Promise.all(programs.map((program) => program.kill()));
    await node.stop();
    assert.deepEqual(reports(), [...new Set(reports())]);
  });

  it(
    "reservations/ applies a request once, even if it is retried after a kill",
    limit,
    async () => {
      const mail = await startMailService();
      const nodes = `--nodes=${(await chooseNodes()).join()}`;
      const ports = await findFreePorts(3);
      const start = (id: number): Program =>
        Program.start(id, [
          "reservations/server.ts",
          `--id=${id}`,
          nodes,
          `--port=${ports[id - 1]}`,
        ], { MAIL_URL: mail.url });
      const urlOf = (id: number, path: string) => `http://127.0.0.1:${ports[id - 1]}/${path}`;
      const post = (url: string, key: string, input: object) =>
        eventually({
          what: `a response from ${url}`,
          look: async () => {
            const headers = { "idempotency-key": key };
            const response = await fetch(url, {
              method: "POST",
              headers,
              body: JSON.stringify(input),
            });
            return response.status === 503
              ? null
              : { status: response.status, text: await response.text() };
          },
        });
      const servers = [start(1), start(2), start(3)];
      for (const server of servers) await server.prints(/^http:/m);
      const hold = { seat: "A1", seconds: 600 };
      const held = await post(urlOf(1, "hold"), "a", hold);
      for (const id of [1, 2, 3]) {
        assert.match(await (await fetch(urlOf(id, ""))).text(), /<h1>/);
        assert.deepEqual(await post(urlOf(id, "hold"), "a", hold), held);
        assert.equal((await post(urlOf(id, "hold"), "b", hold)).status, 409);
        assert.equal((await post(urlOf(id, "hold"), "c", { seat: "Z9" })).status, 400);
      }
      const ticket = { ...JSON.parse(held.text), email: "ann@example.com" };
      await post(urlOf(1, "confirm"), "d", ticket);
      assert.equal((await post(urlOf(1, "hold"), "e", { seat: "A2", seconds: 1 })).status, 200);
      await eventually({ what: "an attempt to mail", look: () => mail.keys.size || null });
      await servers[0]!.kill();
      mail.isUp = true;
      assert.equal((await post(urlOf(2, "confirm"), "d", ticket)).status, 200);
      servers[0] = start(1);
      await servers[0].prints(/^http:/m);
      for (const id of [1, 2, 3]) {
        // The stream stays open, and must not prevent the server from stopping.
        const reader = (await fetch(urlOf(id, "seats"))).body!.getReader();
        reader.closed.catch(() => {});
        for (let text = ""; !text.includes('"A1":"mailed","A2":"free"');) {
          const { value, done } = await reader.read();
          assert.ok(!done, text);
          text += new TextDecoder().decode(value);
        }
      }
      assert.match([...mail.keys].join(), /^[\da-f-]{36}$/);
      await Promise.all(servers.map((server) => server.stop()));
      mail.close();
    },
  );

  it("reservations/ passes its own tests", limit, async () => {
    await new Program([...runners.Bun, "test", "./reservations/machine_test.ts"]).ends();
  });

  it(
    "http_service.ts serves requests on any node, even if one is killed",
    limit,
    async () => {
      const nodes = `--nodes=${(await chooseNodes()).join()}`;
      const ports = await findFreePorts(3);
      const start = (id: number): Program =>
        Program.start(id, ["http_service.ts", `--id=${id}`, nodes, `--port=${ports[id - 1]}`]);
      const services = [start(1), start(2), start(3)];
      const urls = await Promise.all(
        services.map(async (service) => (await service.prints(/http:\S+/))[0]),
      );
      const request = async (id: number, method: string, body?: string): Promise<string> => {
        const response = await fetch(`${urls[id - 1]}greeting`, { method, body: body ?? null });
        return `${response.status} ${await response.text()}`;
      };
      assert.equal(await request(1, "GET"), "404 No such key\n");
      assert.equal(await request(1, "PUT", "hello"), "204 ");
      for (const id of [1, 2, 3]) assert.equal(await request(id, "GET"), "200 hello");
      await services[0]!.kill();
      assert.equal(await request(2, "PUT", "still here"), "204 ");
      assert.equal(await request(3, "GET"), "200 still here");
      assert.equal(await request(3, "DELETE"), "204 ");
      assert.equal(await request(2, "GET"), "404 No such key\n");
      await Promise.all(services.slice(1).map((service) => service.stop()));
    },
  );

  it("groups.ts isolates clusters on one port, even if a node is killed", limit, async () => {
    const nodes = await chooseNodes();
    const names = ["users", "orders"];
    const start = (id: number): Program =>
      Program.start(id, ["groups.ts", String(id), names.join(), ...nodes]);
    const processes = [start(1), start(2), start(3)];
    for (const one of processes) await one.prints(/ready\n/);
    const [users, orders] = names.map((clusterName) =>
      new KeyValueClient(
        new RaftClient({ endpoints: nodes, clusterName, timeoutMs: TEST_TIMEOUT_MS }),
      )
    );
    await users!.put("alice", "1");
    await orders!.put("alice", "2");
    await processes[0]!.kill();
    await users!.increment("alice", { amount: 10 });
    await orders!.increment("alice", { amount: 20 });
    processes[0] = start(1);
    await processes[0].prints(/ready\n/);
    assert.equal(await users!.getText("alice"), "11");
    assert.equal(await orders!.getText("alice"), "22");
    await Promise.all(processes.map((one) => one.stop()));
  });

  for (const [name, command] of sliceOf(Object.entries(runners), { oneIn: 3 })) {
    it(
      `simulated_machine.ts finds the bug in its example state machine on ${name}, and finds no bug in the fixed version`,
      {
        timeout: TEST_TIMEOUT_MS,
      },
      async () => {
        const printed = await new Program([...command, "simulated_machine.ts"]).ends();
        assert.match(printed, /Seed \d+: .*diverged at entry.*restored a snapshot earlier/);
        assert.match(printed, /To reproduce this, pass .* seed: \d+, seeds: 1/);
        assert.match(printed, /Fixed: all nodes agree after \d+ operations/);
      },
    );
  }
});
