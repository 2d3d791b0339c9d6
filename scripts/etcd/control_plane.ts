/**
 * The API server of Kubernetes with the controllers that make pods, all on loopback. There is no
 * kubelet, so pods stay pending. The programs are those in PATH.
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
import { answerOf } from "../../tests/e2e/kit/run_raft.ts";

/** It is written into a service for pods; nobody connects to it (RFC 5737). */
const ADVERTISED = "192.0.2.1";
const READY_MS_MAX = 120_000;
/** By itself it compacts each 5 minutes, which is longer than all that is done with it here. */
const COMPACTION = "--etcd-compaction-interval=5s";
const CONTROLLERS = [
  ...["deployment", "replicaset", "serviceaccount"].map((name) => `${name}-controller`),
  "garbage-collector-controller",
];

/** What to start it with. */
export interface ControlPlaneOptions {
  /** Where its files go. */
  readonly folder: string;
  /** Where etcd's API is served: HOST:PORT. */
  readonly endpoints: readonly string[];
  /** Free ports, one for each of the two. */
  readonly ports: readonly number[];
  /** More flags of the controller manager. */
  readonly controllerFlags?: readonly string[];
}

export class ControlPlane {
  readonly #options: ControlPlaneOptions;
  readonly #started: OwnProcess[] = [];
  #server: OwnProcess | null = null;
  /** The flags of the API server, but for where etcd is. */
  #serverFlags: readonly string[] = [];

  constructor(options: ControlPlaneOptions) {
    this.#options = options;
  }

  /** Starts both; resolves when the API server is ready. */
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

  /** Starts the API server on these servers of etcd's API; resolves when it is ready. */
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
        assert.ok(server.isRunning, "The API server has ended");
        return (await answer.ended).code === 0 || null;
      },
    });
  }

  /** Ends the API server alone. */
  async stopServer(): Promise<void> {
    await this.#server?.kill();
  }

  /** Starts `kubectl`. */
  run(...words: readonly string[]): OwnProcess {
    return new OwnProcess({
      command: ["kubectl", "--kubeconfig", this.#path("kubeconfig"), ...words],
      environment: { ...process.env, HOME: this.#options.folder },
    });
  }

  /** What `kubectl` prints; throws where it fails. */
  async tell(...words: readonly string[]): Promise<string> {
    const answer = await answerOf(this.run(...words), words);
    assert.equal(answer.exit, 0, `kubectl ${words.join(" ")}: ${answer.stderr}`);
    return answer.stdout;
  }

  /** The errors in the log of the API server. */
  get errors(): readonly string[] {
    const lines = readFileSync(this.#path("kube-apiserver.log"), "utf8").split("\n");
    return lines.filter((line) => /^[EF]\d/.test(line));
  }

  /** Ends both. */
  async stop(): Promise<void> {
    await Promise.all(this.#started.map((started) => started.kill()));
  }

  #start(name: string, words: readonly string[]): OwnProcess {
    const logPath = this.#path(`${name}.log`);
    const started = new OwnProcess({ command: [name, ...words], logPath });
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
