/**
 * A stand-in for `docker compose` that runs the services of compose.yaml without a container engine.
 *
 * A service runs on the machine of the same name, as process 1 of a new PID namespace. It has the
 * command and variables of the Containerfile and of compose.yaml, and its volumes are bind
 * mounts.
 * Its published ports are forwarded from the calling machine. No image is built: `raft` is the
 * binary of the test suite, and it does not run as the image's user.
 *
 * @module
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { imageInstructions, readComposeFile } from "../compose_file.ts";
import { eventually } from "../eventually.ts";

const { name: project, services } = readComposeFile();
/** The other services run once, before the nodes. */
const nodes = Object.keys(services).filter((name) => services[name]!.entrypoint === undefined);
const world = process.env["WORLD"]!;
const folder = join(world, "docker");

function instruction(name: string): string {
  const line = imageInstructions("Containerfile").find((one) => one.startsWith(`${name} `));
  return line!.slice(name.length + 1);
}

function environmentOf(service: string): Record<string, string | undefined> {
  const image = Object.fromEntries(instruction("ENV").split(" ").map((pair) => pair.split("=")));
  return { PATH: process.env["PATH"], ...image, ...services[service]!.environment };
}

function volumePath(name: string): string {
  return join(folder, "volumes", name);
}

function pidFile(service: string): string {
  return join(folder, `${service}.pid`);
}

/** Returns the id of the container's process 1, or null if the container is not running. */
function containerPid(service: string): string | null {
  try {
    const pid = readFileSync(pidFile(service), "utf8");
    return readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ")[0] || null;
  } catch {
    return null;
  }
}

/** Runs a container and forwards its ports, until the container exits. */
function runContainer(service: string): void {
  const { ports = [] } = services[service]!;
  for (const [host, published, target] of ports.map((port) => port.split(":"))) {
    createServer({ allowHalfOpen: true }, (outer) => {
      const inner = connect({ host: service, port: Number(target), allowHalfOpen: true });
      outer.on("error", () => inner.destroy()).pipe(inner);
      inner.on("error", () => outer.destroy()).pipe(outer);
    }).listen(Number(published), host);
  }
  const container = startContainer(service, JSON.parse(instruction("CMD")));
  writeFileSync(pidFile(service), String(container.pid));
  container.on("exit", () => {
    rmSync(pidFile(service));
    process.exit();
  });
}

/** Starts the service's entry point with `args`, and with its volumes and variables. */
function startContainer(service: string, args: readonly string[]): ChildProcess {
  const { volumes, entrypoint = JSON.parse(instruction("ENTRYPOINT")) } = services[service]!;
  const mounts = volumes.map((mount) => {
    const [name, target, mode = "rw"] = mount.split(":");
    const volume = volumePath(`${project}_${name}`);
    mkdirSync(volume, { recursive: true });
    return `mkdir -p ${target}; mount --bind -o ${mode} '${volume}' ${target}`;
  });
  const host = nodes.includes(service) ? service : "workstation";
  const machine = readFileSync(join(world, "machines", host, "pid"), "utf8").trim();
  const script = [...mounts, `cd ${instruction("WORKDIR")}`, `exec "$@"`].join("; ");
  return spawn("nsenter", [
    ...["--target", machine, "--net", "--mount", "--uts"],
    ...["unshare", "--pid", "--fork", "--mount-proc", "sh", "-ec", script, "-"],
    ...entrypoint,
    ...args,
  ], { env: environmentOf(service), stdio: "inherit" });
}

/** Runs the services that `service` depends on, each until it has succeeded. */
async function runDependencies(service: string): Promise<void> {
  for (const [name, { condition }] of Object.entries(services[service]!.depends_on ?? {})) {
    assert.equal(condition, "service_completed_successfully");
    const [code] = await once(startContainer(name, []), "exit");
    assert.equal(code, 0, `the service ${name} failed`);
  }
}

function execute(service: string, command: readonly string[], stdio: "inherit" | "ignore"): number {
  const pid = containerPid(service);
  if (pid === null) return 1;
  const namespaces = ["--target", pid, "--net", "--mount", "--uts", "--pid"];
  // The test machine may be busy, so the client timeout of the guide tests applies.
  const env = { ...environmentOf(service), RAFT_TIMEOUT: process.env["RAFT_TIMEOUT"] };
  return spawnSync("nsenter", [...namespaces, ...command], { env, stdio }).status ?? 1;
}

function isHealthy(service: string): boolean {
  const [form, ...command] = services[service]!.healthcheck.test ?? [];
  assert.equal(form, "CMD");
  return execute(service, command, "ignore") === 0;
}

async function up(): Promise<void> {
  mkdirSync(folder, { recursive: true });
  const logOf = (service: string): string => join(folder, `${service}.log`);
  for (const service of nodes.filter((one) => !existsSync(pidFile(one)))) {
    await runDependencies(service);
    const log = openSync(logOf(service), "w");
    const words = [fileURLToPath(import.meta.url), "run", service];
    spawn(process.execPath, words, { detached: true, stdio: ["ignore", log, log] }).unref();
  }
  for (const service of nodes) {
    await eventually({ what: `${service} to be healthy`, look: () => isHealthy(service) || null })
      .catch((error) => assert.fail(`${error.message}\n${readFileSync(logOf(service), "utf8")}`));
  }
}

async function stop(names: readonly string[]): Promise<void> {
  for (const pid of names.map(containerPid)) if (pid !== null) process.kill(Number(pid), "SIGTERM");
  const look = () => names.every((service) => !existsSync(pidFile(service))) || null;
  await eventually({ what: "the containers to stop", look });
}

const words = process.argv.slice(2);
const line = words.join(" ");
if (words[0] === "run") runContainer(words[1]!);
else if (line === "compose up --wait") await up();
else if (line.startsWith("compose exec ")) {
  const [service, ...command] = words.slice(words[2] === "-T" ? 3 : 2);
  process.exitCode = execute(service!, command, "inherit");
} else if (line.startsWith("compose run --rm -T ")) {
  await runDependencies(words[4]!);
  startContainer(words[4]!, words.slice(5)).on("exit", (code) => process.exitCode = code ?? 1);
} else if (line.startsWith("compose stop ")) await stop(words.slice(2));
else if (line.startsWith("compose rm --stop --force ")) await stop(words.slice(4));
else if (line.startsWith("volume rm ")) rmSync(volumePath(words[2]!), { recursive: true });
else if (line.startsWith("compose ps ")) {
  console.log(isHealthy(words[2]!) ? "(healthy)" : "(unhealthy)");
} else if (line === "compose down" || line === "compose down --volumes") {
  await stop(nodes);
  if (words.length > 2) rmSync(volumePath(""), { recursive: true });
} else assert.fail(`The stand-in does not support: docker ${line}`);
