/**
 * Runs kube-apiserver and kube-controller-manager from PATH, on loopback. There is no kubelet, so
 * pods stay pending.
 *
 * @module
 */
import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { resultOf } from "../../tests/e2e/kit/run_raft.ts";

/** A documentation address (RFC 5737). It is stored in a Service, and nothing connects to it. */
const ADVERTISED = "192.0.2.1";
const READY_MS_MAX = 120_000;
/** The default interval of 5 minutes is too long for a short run to include a compaction. */
const COMPACTION = "--etcd-compaction-interval=5s";
const CONTROLLERS = [
  ...["deployment", "replicaset", "serviceaccount"].map((name) => `${name}-controller`),
  "garbage-collector-controller",
];

export interface ControlPlaneOptions {
  readonly folder: string;
  /** Addresses of etcd's API, as HOST:PORT. */
  readonly endpoints: readonly string[];
  /** Two free ports: for the API server and for the controller manager. */
  readonly ports: readonly number[];
  /** Extra flags for the controller manager. */
  readonly controllerFlags?: readonly string[];
}

export class ControlPlane {
  readonly #options: ControlPlaneOptions;
  readonly #started: OwnProcess[] = [];
  #server: OwnProcess | null = null;
  /** All API server flags except `--etcd-servers`. */
  #serverFlags: readonly string[] = [];

  constructor(options: ControlPlaneOptions) {
    this.#options = options;
  }

  /** Starts both programs. Resolves when the API server is ready. */
  async start(): Promise<void> {
    const { endpoints, ports: [port, controllersPort] } = this.#options;
    const token = randomUUID();
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    const key = this.#write("accounts.key", privateKey.export({ type: "pkcs1", format: "pem" }));
    const certificates = this.#path("certificates");
    this.#serverFlags = [
      ...[COMPACTION, "--bind-address=127.0.0.1", `--secure-port=${port}`],
      ...[`--cert-dir=${certificates}`],
      ...[`--advertise-address=${ADVERTISED}`, "--service-cluster-ip-range=10.0.0.0/24"],
      `--token-auth-file=${this.#write("tokens.csv", `${token},admin,admin,system:masters\n`)}`,
      ...["--authorization-mode=RBAC", "--service-account-issuer=https://localhost"],
      ...[`--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`],
    ];
    const cluster = {
      server: `https://127.0.0.1:${port}`,
      "certificate-authority": join(certificates, "apiserver.crt"),
      "tls-server-name": "kubernetes",
    };
    const settings = this.#write(
      "kubeconfig",
      JSON.stringify({
        clusters: [{ name: "demo", cluster }],
        users: [{ name: "admin", user: { token } }],
        contexts: [{ name: "demo", context: { cluster: "demo", user: "admin" } }],
        "current-context": "demo",
      }),
    );
    await this.startServer(endpoints);
    this.#start("kube-controller-manager", [
      ...[`--kubeconfig=${settings}`, `--controllers=${CONTROLLERS.join(",")}`],
      ...["--bind-address=127.0.0.1", `--secure-port=${controllersPort}`],
      ...[`--cert-dir=${certificates}`, `--service-account-private-key-file=${key}`],
      ...this.#options.controllerFlags ?? [],
    ]);
  }

  /** Starts the API server on these etcd endpoints and waits until it is ready. */
  async startServer(endpoints: readonly string[]): Promise<void> {
    const server = this.#server = this.#start("kube-apiserver", [
      `--etcd-servers=${endpoints.map((endpoint) => `http://${endpoint}`).join(",")}`,
      ...this.#serverFlags,
    ]);
    await eventually({
      what: "the API server to be ready",
      withinMs: READY_MS_MAX,
      look: async () => {
        const answer = this.run("get", "--raw", "/readyz");
        assert.ok(server.isRunning, "The API server has exited");
        return (await answer.ended).code === 0 || null;
      },
    });
  }

  async stopServer(): Promise<void> {
    await this.#server?.kill();
  }

  /** Starts `kubectl`. */
  run(...args: readonly string[]): OwnProcess {
    return new OwnProcess({
      command: ["kubectl", "--kubeconfig", this.#path("kubeconfig"), ...args],
      environment: { ...process.env, HOME: this.#options.folder },
    });
  }

  /** Runs `kubectl` and returns its stdout. Throws if it fails. */
  async kubectl(...args: readonly string[]): Promise<string> {
    const answer = await resultOf(this.run(...args), args);
    assert.equal(answer.exit, 0, `kubectl ${args.join(" ")}: ${answer.stderr}`);
    return answer.stdout;
  }

  /** The errors in the log of the API server. */
  get errors(): readonly string[] {
    const lines = readFileSync(this.#path("kube-apiserver.log"), "utf8").split("\n");
    return lines.filter((line) => /^[EF]\d/.test(line));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#started.map((started) => started.kill()));
  }

  #start(name: string, args: readonly string[]): OwnProcess {
    const logPath = this.#path(`${name}.log`);
    const started = new OwnProcess({ command: [name, ...args], logPath });
    this.#started.push(started);
    return started;
  }

  #path(name: string): string {
    return join(this.#options.folder, name);
  }

  #write(name: string, text: string | Uint8Array): string {
    writeFileSync(this.#path(name), text, { mode: 0o600 });
    return this.#path(name);
  }
}
