/** Runs clusters of the binary with a cluster secret. */
import { Buffer } from "node:buffer";
import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { describe, it } from "node:test";
import { detectRuntime, KeyValueClient, RaftClient } from "../../mod.ts";
import { newSecret } from "../../src/wire/security/cluster_secret.ts";
import { Credentials } from "../../src/wire/security/credentials.ts";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, documentOf, runRaft } from "./kit/run_raft.ts";
import { TestNode } from "./kit/test_node.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";

/** Nodes and commands that use the secret in `variables`. It keeps everything that they print. */
class Site {
  readonly folder = temporaryFolder();
  readonly secret = newSecret();
  readonly nodes: TestNode[] = [];
  variables: Record<string, string> = { RAFT_SECRET: this.secret };
  addresses: string[] = [];
  printed = "";

  path(...names: string[]): string {
    return join(this.folder.path, ...names);
  }

  get peers(): string[] {
    return ["--peers", this.addresses.slice(0, 3).map((one, at) => `${at + 1}=${one}`).join()];
  }

  node(id: number, flags: readonly string[], variables = this.variables): TestNode {
    const node = new TestNode({
      id,
      address: this.addresses[id - 1]!,
      folder: this.folder.path,
      flags,
      variables: { ...plainVariables, ...variables },
    });
    this.nodes.push(node);
    return node;
  }

  async run(line: string, variables = this.variables) {
    const environment = { ...plainVariables, RAFT_ENDPOINTS: this.addresses.join(), ...variables };
    const result = await runRaft(line.split(" "), { environment, folder: this.folder.path });
    this.printed += result.stdout + result.stderr;
    return result;
  }

  async ok(line: string, variables = this.variables): Promise<string> {
    const result = await this.run(line, variables);
    assertExit(result, 0);
    return result.stdout;
  }

  /** Returns the path and content of each file, with Latin-1 as the encoding. */
  files(): [string, string][] {
    return readdirSync(this.folder.path, { recursive: true, encoding: "utf8" })
      .filter((name) => statSync(this.path(name)).isFile())
      .map((name) => [name, readFileSync(this.path(name), "latin1")]);
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.filter((node) => node.isRunning).map((node) => node.kill()));
  }
}

function itWithSite(name: string, body: (site: Site) => Promise<void>): void {
  it(name, { timeout: TEST_TIMEOUT_MS }, async () => {
    const site = new Site();
    site.addresses = (await findFreePorts(4)).map((port) => `127.0.0.1:${port}`);
    try {
      await body(site);
    } catch (error) {
      for (const node of site.nodes) console.error(node.log);
      throw error;
    } finally {
      await site.stop();
      site.folder[Symbol.dispose]();
    }
  });
}

/** Sends a request as a program does that verifies the host name, such as curl. */
function statusOf(port: number, options: { path: string; ca: string; token?: string }) {
  const { path, ca, token } = options;
  const headers = { host: "lb.example", ...token && { authorization: `Bearer ${token}` } };
  return new Promise((resolve, reject) => {
    get({ host: "127.0.0.1", servername: "lb.example", port, path, ca, headers }, (response) => {
      response.resume();
      resolve(response.statusCode);
    }).on("error", reject);
  });
}

async function sharedKeyId(secret: string): Promise<string> {
  const { clock, network, files } = await detectRuntime();
  const credentials = new Credentials({ secret }, { clock, network, files, holder: "client" });
  await credentials.read();
  return credentials.certificateFacts!.own.ids![0]!;
}

/** A leader deletes its previous membership record, possibly just after a listing. */
function readIfPresent(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** Returns the command lines of a process and its descendants. Only Linux has these files. */
function commandLines(pid: number): string {
  if (!existsSync(`/proc/${pid}/task`)) return "";
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? [];
  return readFileSync(`/proc/${pid}/cmdline`, "utf8") +
    children.map((child) => commandLines(Number(child))).join("");
}

describe("a cluster with a secret", () => {
  itWithSite("records the revocation of another cluster's credential, but fails", async (site) => {
    await site.node(1, ["--bootstrap"]).start();
    const other = { RAFT_SECRET: newSecret() };
    const issue = async (name: string, variables: Record<string, string>, flags = "") => {
      await site.ok(`tls client ${name} --role writer`, variables);
      const token = await site.ok(`tls token ${name} --role writer -q${flags}`, variables);
      writeFileSync(site.path(`${name}.token`), token);
    };
    await issue("own", site.variables);
    await issue("foreign", other);
    await issue("renamed", site.variables, " --cluster staging");
    writeFileSync(site.path("large"), "");
    truncateSync(site.path("large"), 2 ** 30);
    const exits = {
      "tls/own": 0,
      "own.token": 0,
      "tls/foreign": 4,
      "foreign.token": 4,
      "renamed.token": 4,
      "--undo tls/foreign": 0,
      "large": 9,
    };
    for (const [what, exit] of Object.entries(exits)) {
      assertExit(await site.run(`tls revoke ${what}`), exit);
    }
    assert.equal(JSON.parse(await site.ok("tls revoked --json")).revoked.length, 4);
  });

  itWithSite("keeps its rows through a replacement, a witness and a restore", async (site) => {
    mkdirSync(site.path("backups"));
    const sql = ["--store", "sql", "--backup", site.path("backups")];
    const join = ["--join", site.addresses[0]!];
    await site.node(1, ["--bootstrap", ...sql]).start();
    await site.ok("wait leader");
    const lost = site.node(2, [...join, ...sql]);
    await Promise.all([lost.start(), site.node(3, [...join, "--witness"]).start()]);
    await site.ok("wait healthy --voters 3");
    await site.ok("sql CREATE\tTABLE\tt\tAS\tSELECT\t42\tAS\tn");

    await lost.kill();
    await site.ok("sql INSERT\tINTO\tt\tVALUES(1)");
    await site.ok("member remove 2 --force");
    await site.node(4, [...join, ...sql]).start();
    await site.ok("wait member 4 voter");
    await site.ok("backup run backups");
    for (const line of ["status -o json", "health", "doctor", "events", "config show --explain"]) {
      await site.run(line);
    }
    await site.ok("incident save saved.incident");
    for (const line of [`get --secret-file ${site.secret}`, `status ${site.secret}`, site.secret]) {
      assertExit(await site.run(line), 2);
    }
    const running = site.nodes.filter((node) => node.isRunning);
    site.printed += running.map((node) => commandLines(node.process.pid)).join("");
    await site.stop();

    const seed = site.secret.slice("raft_secret_1_".length, -8);
    const forms = [seed.slice(0, 16), Buffer.from(seed, "hex").toString("latin1")];
    const leaks = [["output", site.printed], ...site.files()]
      .filter(([, content]) => forms.some((form) => content!.includes(form)));
    assert.deepEqual(leaks.map(([name]) => name), []);

    // The secret encrypts no data, so a backup can be restored under another one.
    const former = site.variables;
    site.variables = { RAFT_SECRET: newSecret() };
    rmSync(site.path("1"), { recursive: true });
    await site.ok("backup restore backups --data 1 --id 1");
    await site.node(1, ["--store", "sql"]).start();
    assert.match(await site.ok("sql SELECT\tsum(n)\tFROM\tt"), /\b43\b/);
    assertExit(await site.run(`status -e ${site.addresses[0]}`, former), 8);
  });

  itWithSite("admits only its holders and the credentials that it has signed", async (site) => {
    const [api, page] = await findFreePorts(2) as [number, number];
    site.addresses = site.addresses.slice(0, 1);
    await site.node(1, [
      ...["--bootstrap", "--api", `127.0.0.1:${api}`, "--api-allow-host", "lb.example"],
      ...["--http", `127.0.0.1:${page}`, "--http-tls"],
    ]).start();
    await site.ok("put key value");
    assertExit(await site.run("get key", {}), 8);
    assertExit(await site.run("get key", { RAFT_SECRET: newSecret() }), 8);

    // The certificate overrides the secret.
    await site.ok("tls client web --role reader");
    assert.equal(await site.ok("get key --tls-dir tls/web"), "value");
    assertExit(await site.run("put key other --tls-dir tls/web"), 8);

    const ca = await site.ok("secret ca");
    const tokenOf = async (variables: Record<string, string>) =>
      (await site.ok("tls token web --role reader", variables)).trim();
    const path = "/v1/kv/key";
    assert.equal(await statusOf(api, { path, ca, token: await tokenOf(site.variables) }), 200);
    assert.equal(await statusOf(api, { path, ca }), 401);
    const foreign = await tokenOf({ RAFT_SECRET: newSecret() });
    assert.equal(await statusOf(api, { path, ca, token: foreign }), 401);
    assert.equal(await statusOf(page, { path: "/livez", ca }), 200);
    assert.equal(documentOf(await site.run("doctor -o json")).problems, 0);
  });

  itWithSite(
    "revokes credentials without a file, and keeps the list through a disaster",
    async (site) => {
      const [api] = await findFreePorts(1) as [number];
      site.addresses = site.addresses.slice(0, 2);
      const flags = ["--api", `127.0.0.1:${api}`, "--api-allow-host", "lb.example"];
      const node = site.node(1, flags);
      await node.start(["--bootstrap"]);
      await site.ok("put key value");
      await site.ok("tls client web --role reader --out web");
      const [ca, token] = [
        await site.ok("secret ca"),
        (await site.ok("tls token ci --role reader")).trim(),
      ];
      const access = async () => [
        (await site.run("get key --tls-dir web")).exit,
        await statusOf(api, { path: "/v1/kv/key", ca, token }),
      ];
      assert.deepEqual(await access(), [0, 200]);
      assertExit(await site.run(`tls revoke ${token} --tls-dir web`), 8);
      assertExit(await site.run(`tls revoke ${await sharedKeyId(site.secret)}`), 10);
      for (const what of ["web", token]) await site.ok(`tls revoke ${what}`);
      assert.deepEqual(await access(), [8, 401]);
      assert.ok(!existsSync(site.path("tls")));

      const lost = site.node(2, ["--join", site.addresses[0]!]);
      await lost.start();
      await site.ok("wait member 2 voter");
      await site.ok("snapshot save saved.snapshot");
      await lost.kill();
      for (const repair of ["recover apply --confirm raft", "snapshot restore saved.snapshot"]) {
        await node.stop();
        if (repair.startsWith("snapshot")) rmSync(site.path("1"), { recursive: true });
        await site.ok(`${repair} --data 1 --id 1`);
        await node.start();
        assert.deepEqual(await access(), [8, 401], repair);
      }
      const { revoked } = documentOf(await site.run("tls revoked -o json"));
      assert.deepEqual(revoked.map(({ name }: { name: string }) => name), ["web", "ci"]);
      for (const { id } of revoked) await site.ok(`tls revoke --undo ${id}`);
      assert.deepEqual(await access(), [0, 200]);
    },
  );

  itWithSite("keeps a revocation if it is restored to an earlier point", async (site) => {
    site.addresses = site.addresses.slice(0, 1);
    mkdirSync(site.path("backups"));
    const node = site.node(1, []);
    await node.start(["--bootstrap", "--backup", site.path("backups")]);
    await site.ok("put key value");
    await site.ok("tls client web --role reader --out web");
    await site.ok("backup run backups");
    const { id } = documentOf(await site.run("tls revoke web -o json"));
    await eventually({
      what: "the destination to have the revocation",
      look: () =>
        readdirSync(site.path("backups")).filter((name) => name.endsWith(".members"))
          .some((name) => readIfPresent(site.path("backups", name)).includes(id)) || null,
    });
    await node.stop();
    rmSync(site.path("1"), { recursive: true });
    await site.ok("backup restore backups --data 1 --id 1");
    await node.start();
    assert.equal(await site.ok("get key"), "value");
    assertExit(await site.run("get key --tls-dir web"), 8);
  });

  itWithSite("never starts without it, and changes no file when it refuses", async (site) => {
    const start = `start --id 1 --bootstrap --data 1 --listen ${site.addresses[0]}`;
    await site.ok("tls client web --role reader");
    const untouched = site.files();
    for (const line of [start, `start --find ${site.addresses[0]} --voters 1 --data 1`]) {
      assertExit(await site.run(line, { RAFT_SECRET: site.secret.slice(0, -1) }), 2);
    }
    assertExit(await site.run(`${start} --secret-file missing`), 2);
    assertExit(await site.run(`${start} --tls-dir tls/web`), 2);
    assert.deepEqual([site.files(), existsSync(site.path("1"))], [untouched, false]);

    const node = site.node(1, ["--bootstrap"]);
    await node.start();
    await site.ok("put key value");
    await node.stop();
    const stored = site.files();
    for (const flag of ["", " --insecure"]) assertExit(await site.run(start + flag, {}), 8);
    assert.deepEqual(site.files(), stored);
  });

  itWithSite("is closed and then rotated without a failed write", async (site) => {
    site.addresses = site.addresses.slice(0, 3);
    const secretFile = site.path("secret");
    await site.ok("secret new secret");
    assertExit(await site.run("secret new secret"), 10);
    const [first, second] = [readFileSync(secretFile, "utf8").trim(), newSecret()];
    const nodes = [1, 2, 3].map((id) => site.node(id, site.peers, {}));
    await Promise.all(nodes.map((node) => node.start()));

    /** Writes continuously during `change`. A failed write fails the test. */
    const whileWriting = async (tls: object, change: () => Promise<void>) => {
      const options = { endpoints: site.addresses, timeoutMs: WAIT_MAX_MS, ...tls };
      const client = new RaftClient(options);
      const store = new KeyValueClient(client);
      let isChanging = true;
      const write = async () => {
        const start = (await store.increment("count")).value;
        let count = 1;
        for (; isChanging; count += 1) await store.increment("count");
        assert.equal(Number((await store.increment("count")).value) - Number(start), count);
      };
      await Promise.all([write(), change().finally(() => isChanging = false)])
        .finally(() => client.close());
    };
    const restartAll = async (flags: string[]) => {
      for (const node of nodes) {
        await node.stop();
        await node.start(["--secret-file", secretFile, ...flags]);
      }
    };
    const loads = (node: TestNode) => node.log.split("Loaded a new certificate").length;
    const rotateTo = async (text: string) => {
      const before = nodes.map(loads);
      writeFileSync(secretFile, text);
      for (const node of nodes) node.signal("SIGHUP");
      await eventually({
        what: "every node to load the secrets",
        look: () => nodes.every((node, at) => loads(node) > before[at]!) || null,
      });
    };

    await whileWriting({}, () => restartAll(["--tls-optional", "--insecure"]));
    await whileWriting({ tls: { secretFile } }, async () => {
      await restartAll([]);
      for (const text of [`${first} ${second}`, `${second} ${first}`, second]) await rotateTo(text);
    });
    await site.ok("wait healthy", { RAFT_SECRET: second });
    for (const variables of [{}, { RAFT_SECRET: first }]) {
      assertExit(await site.run("get count", variables), 8);
    }
  });
});
