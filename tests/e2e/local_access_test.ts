/** Tests who may use the loopback ports of a node that has no credentials. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, chownSync, copyFileSync, existsSync, mkdirSync } from "node:fs";
import { after, describe, it } from "node:test";
import { needsLinux, needsRoot, needsTool } from "../kit/tools.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { needsNamespaces } from "./kit/guides/guide_machines.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, cleanEnvironment, raftCommand, runRaft } from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

const [ROOT, OWNER, STRANGER, UNMAPPED] = [0, 1500, 1501, 65_534];

const bench = new Workbench();
after(() => bench.dispose());

/** Another user may be unable to read the checkout, so all users run a copy of the binary. */
function raftAs(user: number, args: readonly string[]): string[] {
  return commandAs(user, [bench.path("raft"), ...raftCommand.slice(1), ...args]);
}

function commandAs(user: number, command: readonly string[]): string[] {
  return ["setpriv", `--reuid=${user}`, `--regid=${user}`, "--clear-groups", ...command];
}

function run([program, ...args]: readonly string[]): { exit: number | null; output: string } {
  const env = { ...cleanEnvironment(), ...plainVariables };
  const { status, stdout } = spawnSync(program!, args, { env, cwd: "/", encoding: "utf8" });
  return { exit: status, output: stdout };
}

function curl(...args: string[]): string[] {
  return ["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", ...args];
}

type Addresses = Record<"listen" | "api" | "etcd" | "http", string>;

async function freeAddresses(): Promise<Addresses> {
  const [listen, api, etcd, http] = (await findFreePorts(4)).map((port) => `127.0.0.1:${port}`);
  return { listen: listen!, api: api!, etcd: etcd!, http: http! };
}

function nodeFlags(addresses: Addresses): string[] {
  const ports = Object.entries(addresses).flatMap(([name, address]) => [`--${name}`, address]);
  return ["--id", "1", "--bootstrap", ...ports];
}

async function putGreeting({ listen }: Addresses): Promise<void> {
  const put = ["put", "greeting", "hello", "-e", listen];
  assertExit(await runRaft(put, { environment: plainVariables }), 0);
}

/** Starts a node as `OWNER`, and returns what each user gets on its three ports. */
async function accessByUser(name: string, flags: readonly string[]): Promise<unknown[][]> {
  const addresses = await freeAddresses();
  const data = bench.path(name);
  mkdirSync(data);
  chownSync(data, OWNER, OWNER);
  const node = new OwnProcess({
    command: raftAs(OWNER, ["start", "--data", data, ...nodeFlags(addresses), ...flags]),
    logPath: bench.path(`${name}.log`),
    environment: { ...cleanEnvironment(), ...plainVariables },
    folder: bench.folder,
  });
  try {
    await putGreeting(addresses);
    return [ROOT, OWNER, STRANGER].map((user) => [
      run(raftAs(user, ["get", "greeting", "-e", addresses.listen, "-t", "30s"])).exit,
      run(commandAs(user, curl(`${addresses.api}/v1/kv/greeting`))).output,
      run(commandAs(user, curl("-d", '{"key":"YQ=="}', `${addresses.etcd}/v3/kv/range`))).output,
    ]);
  } finally {
    await node.kill();
  }
}

describe("a node on loopback", () => {
  const skip = needsLinux("setpriv", "curl") || needsRoot();
  it("admits other users only with --insecure", { skip, timeout: TEST_TIMEOUT_MS }, async () => {
    chmodSync(bench.folder, 0o755);
    copyFileSync(raftCommand[0]!, bench.path("raft"));
    const [admitted, refused] = [[0, "200", "200"], [8, "403", "400"]];
    assert.deepEqual(await accessByUser("closed", []), [admitted, admitted, refused]);
    assert.deepEqual(await accessByUser("open", ["--insecure"]), [admitted, admitted, admitted]);

    const folder = bench.folder;
    for (const line of ["tls ca", "tls issue 1 --san 127.0.0.1"]) {
      assertExit(await runRaft(line.split(" "), { folder, environment: plainVariables }), 0);
    }
    run(["chown", "-R", `${OWNER}`, bench.path("tls")]);
    const optional = ["--tls-dir", "tls/node-1", "--tls-optional"];
    assert.deepEqual(await accessByUser("optional", optional), [admitted, admitted, refused]);
  });

  const inNamespaces = { skip: skip || needsNamespaces(), timeout: TEST_TIMEOUT_MS };

  it("needs --insecure as the user that stands for all unmapped users", inNamespaces, async () => {
    const addresses = await freeAddresses();
    const start = (user: number, flags: readonly string[]): OwnProcess =>
      new OwnProcess({
        command: [
          ...["unshare", `--map-user=${user}`, `--map-group=${user}`, ...raftCommand],
          ...["start", "--data", `mapped-${user}`, ...nodeFlags(addresses), ...flags],
        ],
        environment: { ...cleanEnvironment(), ...plainVariables },
        folder: bench.folder,
      });
    assert.equal((await start(UNMAPPED, []).ended).code, 2);
    assert.ok(!existsSync(bench.path(`mapped-${UNMAPPED}`)));
    for (const [user, flags] of [[UNMAPPED, ["--insecure"]], [OWNER, []]] as const) {
      const node = start(user, flags);
      await putGreeting(addresses).finally(() => node.kill());
    }
  });

  const withNat = { ...inNamespaces, skip: inNamespaces.skip || needsTool("nft") };
  it("sends its refusal to a client that NAT has redirected", withNat, () => {
    const script = `
      ip link set lo up
      nft "add table ip ports; add chain ip ports out { type nat hook output priority -100; }"
      nft "add rule ip ports out tcp dport 80 redirect to :8080"
      "$@" start --id 1 --bootstrap --data ${bench.path("redirected")} --api 127.0.0.1:8080 &
      "$@" wait leader -q -t 60s
      for port in 8080 80; do
        curl -s --noproxy '*' -o /dev/null -w '%{http_code} ' 127.0.0.1:$port/v1/kv/absent
      done
      kill $!
      wait`;
    const { output } = run(["unshare", "--net", "bash", "-c", script, "bash", ...raftCommand]);
    assert.equal(output, "404 403 ");
  });

  const options = { skip: needsTool("curl"), timeout: TEST_TIMEOUT_MS };
  it("responds only to its known host names, on every HTTP port", options, async () => {
    const addresses = await freeAddresses();
    const flags = [...nodeFlags(addresses), "--api-allow-host", "proxy.example"];
    bench.start("hosts", flags, plainVariables);
    await putGreeting(addresses);
    const { api, etcd, http } = addresses;
    for (const url of [`${api}/v1/kv/greeting`, `${etcd}/metrics`, `${http}/status`]) {
      const statuses = ["localhost", "proxy.example", "news.example"]
        .map((host) => run(curl("-H", `Host: ${host}`, url)).output);
      assert.deepEqual(statuses, ["200", "200", "403"], url);
    }
  });
});
