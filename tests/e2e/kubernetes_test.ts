/**
 * Runs the manifests of ops/kubernetes on one machine. Each pod is a process with the manifest's
 * arguments and variables. Only host names, ports and the volume differ.
 *
 * A pod's name becomes `localhost:PORT`. The headless service's name becomes a file with the IP
 * address and port of each scheduled pod, which discovery rereads like a DNS name.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { KeyValueClient, RaftClient } from "../../mod.ts";
import { parseDuration } from "../../src/base/text/units.ts";
import { newSecret } from "../../src/wire/security/cluster_secret.ts";
import { sliceOf } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { KeyWriter } from "./kit/key_writer.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, type Json, runRaft } from "./kit/run_raft.ts";
import { assertStopped } from "./kit/test_node.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

const NAMESPACE = "shop";

const manifestText = readFileSync(
  new URL("../../ops/kubernetes/raft.yaml", import.meta.url),
  "utf8",
);

/** Returns the objects of the manifests, by kind. */
function readManifests(): Record<string, Json> {
  const { Bun } = globalThis as unknown as { Bun: { YAML: { parse(text: string): Json[] } } };
  return Object.fromEntries(Bun.YAML.parse(manifestText).map((object) => [object.kind, object]));
}

const { Service: service, StatefulSet: set, PodDisruptionBudget: budget } = readManifests();
const [container] = set.spec.template.spec.containers;
const ordinals = Array.from({ length: set.spec.replicas }, (_, at) => at + set.spec.ordinals.start);
/** The pods after `kubectl scale --replicas 5`. */
const scaledOrdinals = Array.from({ length: 5 }, (_, at) => at + set.spec.ordinals.start);

const DOMAIN = `${service.metadata.name}.${NAMESPACE}.svc`;

function mountOf(volume: string): Json {
  return container.volumeMounts.find(({ name }: Json) => name === volume);
}

function portNamed(name: string): number {
  return container.ports.find((port: Json) => port.name === name).containerPort;
}

/** The variables in the manifest of version 0.2.0, which gives each pod its id. */
const NUMBERED_ENV: readonly Json[] = [
  ...container.env.filter(({ name }: Json) =>
    ["NAMESPACE", "DOMAIN", "RAFT_LISTEN", "RAFT_HTTP", "RAFT_DATA", "RAFT_SECRET_FILE"].includes(
      name,
    )
  ),
  {
    name: "RAFT_ID",
    valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } },
  },
  { name: "RAFT_PEERS", value: ordinals.map((n) => `${n}=raft-${n}.$(DOMAIN):7238`).join(",") },
  { name: "RAFT_ENDPOINTS", value: ordinals.map((n) => `raft-${n}.$(DOMAIN):7238`).join(",") },
];

/** The variables in the previous manifest, whose --find lists the first three pods. */
const LISTED_ENV: readonly Json[] = container.env.map((variable: Json) =>
  variable.name === "RAFT_FIND"
    ? { name: "RAFT_FIND", value: ordinals.map((n) => `raft-${n}.$(DOMAIN):7238`).join(",") }
    : variable
);

/** The variables of an installation without a secret. */
const PLAINTEXT_ENV: readonly Json[] = container.env
  .filter(({ name }: Json) => name !== "RAFT_SECRET_FILE");

/** Returns the value of RAFT_EXPECT with which the container's command runs `raft start`. */
function expectOf(variables: Record<string, string>): string {
  const [shell, flag, script, ...rest] = container.command;
  const printing = script.replace('exec raft "$@"', 'echo "$@" "$RAFT_EXPECT"');
  const words = [flag, printing, ...rest, ...container.args];
  const env = { POD: "raft-1", RAFT_VOTERS: "3", ...variables };
  const [command, expect] = execFileSync(`/bin/${shell}`, words, { env, encoding: "utf8" })
    .trimEnd()
    .split(" ");
  assert.equal(command, "start");
  return expect ?? "";
}

/** Expands a pod's variables as the kubelet does. */
function variablesOf(ordinal: number, env: readonly Json[]): Record<string, string> {
  const fields: Record<string, string> = {
    "metadata.namespace": NAMESPACE,
    "metadata.name": `${set.metadata.name}-${ordinal}`,
    "metadata.labels['apps.kubernetes.io/pod-index']": String(ordinal),
  };
  const variables: Record<string, string> = {};
  for (const { name, value, valueFrom } of env) {
    variables[name] = value?.replace(/\$\((\w+)\)/g, (all: string, other: string) => {
      return variables[other] ?? all;
    }) ?? fields[valueFrom.fieldRef.fieldPath];
  }
  return variables;
}

/** The pods of the StatefulSet, on loopback ports. */
class Pods {
  readonly bench = new Workbench();
  /** The variables for pods that start later. */
  env: readonly Json[] = container.env;
  readonly #ports: readonly number[];
  readonly #running = new Map<number, OwnProcess>();
  /** The pods that have an IP address. */
  readonly #scheduled = new Set<number>();

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
    writeFileSync(this.tls.secretFile, newSecret());
  }

  /** The file of the Secret. */
  get tls(): { readonly secretFile: string } {
    return { secretFile: this.bench.path("secret") };
  }

  static async create(): Promise<Pods> {
    return new Pods(await findFreePorts(scaledOrdinals.length * container.ports.length));
  }

  /** Maps a container port to its local address. */
  address(ordinal: number, port: number): string {
    const at = container.ports.findIndex((one: Json) => one.containerPort === port);
    assert.notEqual(at, -1, `the container has no port ${port}`);
    return `127.0.0.1:${this.#ports[at * scaledOrdinals.length + scaledOrdinals.indexOf(ordinal)]}`;
  }

  /** The stable name of a pod, with its port. */
  name(ordinal: number, port: number = portNamed("raft")): string {
    return this.address(ordinal, port).replace("127.0.0.1", "localhost");
  }

  /** Gives a pod its IP address. The service publishes it before the container starts. */
  schedule(ordinal: number): void {
    this.#scheduled.add(ordinal);
    this.#publish();
  }

  /** Starts a pod without waiting for it. */
  launch(ordinal: number): OwnProcess {
    this.schedule(ordinal);
    const variables = this.#variables(ordinal);
    const pod = this.bench.start(`${ordinal}`, [], {
      ...variables,
      RAFT_EXPECT: expectOf(variables),
    });
    this.#running.set(ordinal, pod);
    return pod;
  }

  readiness(ordinal: number): Promise<number | null> {
    return this.#probe(ordinal, container.readinessProbe);
  }

  /** Starts a pod, and waits until it is ready. */
  async start(ordinal: number): Promise<void> {
    const pod = this.launch(ordinal);
    await eventually({
      what: `pod ${ordinal} to be ready`,
      look: async () => {
        assert.ok(pod.isRunning, this.bench.log(`${ordinal}`));
        const status = await this.readiness(ordinal);
        assert.ok([null, 200, 503].includes(status), `the probe returned ${status}`);
        return status === 200 || null;
      },
    });
    assert.equal(await this.#probe(ordinal, container.livenessProbe), 200);
  }

  /** Runs the pod's preStop hook and then terminates the pod. */
  async stop(ordinal: number): Promise<void> {
    const [program, ...args] = container.lifecycle.preStop.exec.command;
    assert.equal(program, "raft");
    const hook = await runRaft(args, { environment: this.#variables(ordinal) });
    assertExit(hook, 0);
    assert.doesNotMatch(hook.stderr, /warning/);
    const pod = this.#running.get(ordinal)!;
    pod.signal("SIGTERM");
    assertStopped(await pod.ended, this.bench.log(`${ordinal}`));
    this.#scheduled.delete(ordinal);
    this.#publish();
  }

  /** Kills a pod's container. The pod keeps its IP address. */
  async kill(ordinal: number): Promise<void> {
    await this.#running.get(ordinal)!.kill();
  }

  deleteVolume(ordinal: number): void {
    rmSync(this.bench.path(`volume-${ordinal}`), { recursive: true });
  }

  /** The addresses that the service's name resolves to. */
  get #records(): string {
    assert.equal(service.spec.publishNotReadyAddresses, true);
    return [...this.#scheduled].map((pod) => this.address(pod, portNamed("raft"))).join(",");
  }

  #publish(): void {
    writeFileSync(this.bench.path("service.new"), this.#records);
    renameSync(this.bench.path("service.new"), this.bench.path("service"));
  }

  #probe(ordinal: number, { httpGet: { path, port } }: Json): Promise<number | null> {
    const url = `http://${this.address(ordinal, portNamed(port))}${path}`;
    return fetch(url).then((answer) => answer.text().then(() => answer.status), () => null);
  }

  #variables(ordinal: number): Record<string, string> {
    const domain = DOMAIN.replaceAll(".", "\\.");
    const podName = new RegExp(`${set.metadata.name}-(\\d+)\\.${domain}:(\\d+)`, "g");
    const variables = Object.entries(variablesOf(ordinal, this.env)).map(([name, value]) => {
      if (value === `${DOMAIN}:${portNamed("raft")}`) {
        return [name, name === "RAFT_FIND" ? this.bench.path("service") : this.#records];
      }
      const here = value
        .replace(podName, (_, pod, port) => this.name(Number(pod), Number(port)))
        .replace(/^(?:0\.0\.0\.0|\[::\]):(\d+)$/, (_, port) => this.address(ordinal, Number(port)))
        .replace(mountOf("secret").mountPath, this.bench.folder)
        .replace(container.volumeMounts[0].mountPath, this.bench.path(`volume-${ordinal}`));
      // The pod must not use any address or path outside this test.
      if (name.startsWith("RAFT_")) {
        assert.doesNotMatch(here, /(?<!127\.0\.0\.1|localhost):\d/, name);
      }
      if (name === "RAFT_DATA") assert.ok(here.startsWith(this.bench.folder), "not in the volume");
      return [name, here];
    });
    // Use the election timeout of the manifests, not that of other tests.
    return { ...plainVariables, RAFT_ELECTION_TIMEOUT: "", ...Object.fromEntries(variables) };
  }
}

/** Replaces a lost node after 3 s instead of a minute. */
const FAST_ENV: readonly Json[] = [...container.env, { name: "RAFT_REPLACE_AFTER", value: "3s" }];

/** Rolling updates: the variables before and after, and the expected final member ids. */
const ROLLS = [{
  name: "start pods in order, and roll without a failed write even if a volume is lost",
  first: FAST_ENV,
  roll: { env: FAST_ENV, loses: 3, ids: [1, 2, 4] },
}, {
  name: "replace manifests with fixed node ids without a failed write",
  first: NUMBERED_ENV,
  roll: { env: container.env, loses: null, ids: [1, 2, 3] },
}, {
  name: "replace manifests that list every pod in --find without a failed write",
  first: LISTED_ENV,
  roll: { env: container.env, loses: null, ids: [1, 2, 3] },
}];

describe("the Kubernetes manifests", () => {
  it("use consistent names, labels and ports", () => {
    const { labels } = set.spec.template.metadata;
    const selectors = [set, budget].map(({ spec }) => spec.selector.matchLabels);
    assert.deepEqual([...selectors, service.spec.selector], [labels, labels, labels]);
    assert.deepEqual([set.spec.serviceName, service.spec.clusterIP], [
      service.metadata.name,
      "None",
    ]);
    for (const { port, targetPort } of service.spec.ports) {
      assert.equal(port, portNamed(targetPort));
    }
    assert.equal(container.volumeMounts[0].name, set.spec.volumeClaimTemplates[0].metadata.name);
    assert.ok(budget.spec.maxUnavailable < set.spec.replicas / 2, "the budget risks the quorum");
    assert.equal(set.spec.template.spec.initContainers, undefined);
  });

  it("give the read-only container a writable directory for temporary files", () => {
    const mount = container.volumeMounts.find(({ mountPath }: Json) => mountPath === "/tmp");
    assert.deepEqual([mount?.name, mount?.readOnly], ["data", undefined]);
  });

  it("have no emptyDir volume, which would make kubectl drain refuse the pods", () => {
    assert.deepEqual(set.spec.template.spec.volumes.filter(({ emptyDir }: Json) => emptyDir), []);
  });

  it("limit the memory, and accept probes over IPv6", () => {
    assert.equal(container.resources.limits.memory, container.resources.requests.memory);
    assert.match(variablesOf(1, container.env)["RAFT_HTTP"]!, /^\[::\]:/);
  });

  it("allow every DNS name of the SQL Service", () => {
    const [, value] = /# - name: RAFT_API_ALLOW_HOST\n *# +value: (.*)/.exec(manifestText)!;
    const { hosts } = variablesOf(1, [...container.env, { name: "hosts", value }]);
    const labels = ["raft-sql", NAMESPACE, "svc", "cluster.local"];
    assert.deepEqual(hosts!.split(","), labels.map((_, at) => labels.slice(0, at + 1).join(".")));
  });

  it("set RAFT_REPLACE_AFTER below the preStop hook's timeout, and that timeout below the termination grace period", () => {
    const replaceAfterMs = parseDuration(variablesOf(1, container.env)["RAFT_REPLACE_AFTER"]!);
    const hookMs = parseDuration(container.lifecycle.preStop.exec.command.at(-1));
    assert.ok(replaceAfterMs < hookMs);
    assert.ok(hookMs < 1000 * set.spec.template.spec.terminationGracePeriodSeconds);
  });

  for (const { name, first, roll } of sliceOf(ROLLS, { oneIn: 2 })) {
    it(name, { timeout: TEST_TIMEOUT_MS }, async () => {
      const pods = await Pods.create();
      const endpoints = ordinals.map((ordinal) => pods.address(ordinal, portNamed("raft")));
      const client = new RaftClient({ endpoints, tls: pods.tls, timeoutMs: WAIT_MAX_MS });
      try {
        pods.env = first;
        for (const ordinal of ordinals) await pods.start(ordinal);
        pods.env = roll.env;
        const store = new KeyValueClient(client);
        const writer = new KeyWriter(store, { prefix: "load/", count: 4, pauseMs: 20 });
        for (const ordinal of ordinals.toReversed()) {
          const before = writer.acknowledged.size;
          const look = () => writer.acknowledged.size > before || null;
          await eventually({ what: "writes", look });
          await pods.stop(ordinal);
          if (ordinal === roll.loses) pods.deleteVolume(ordinal);
          await pods.start(ordinal);
        }
        await writer.stop();
        assert.deepEqual([...writer.refused, ...writer.unknown], []);
        await writer.assertKept(store);
        const { members } = await client.members();
        // On a slow machine a joining node may be evicted before it starts, and gets a higher id.
        assert.deepEqual(members.map(({ id, voter }) => voter && Math.min(id, 4)), roll.ids);
        assert.deepEqual(
          new Set(members.map(({ address }) => address)),
          new Set(ordinals.map((ordinal) => pods.name(ordinal))),
        );
      } finally {
        client.close();
        await pods.bench.dispose();
      }
    });
  }

  it("keep a pod with a secret unready while the other pods have none", {
    timeout: TEST_TIMEOUT_MS,
  }, async () => {
    const pods = await Pods.create();
    const endpoints = ordinals.map((ordinal) => pods.address(ordinal, portNamed("raft"))).join();
    try {
      pods.env = PLAINTEXT_ENV;
      for (const ordinal of ordinals) await pods.start(ordinal);
      const wait = ["wait", "healthy", "--voters", "3", "-e", endpoints, "-t", "2m"];
      assertExit(await runRaft(wait, { environment: plainVariables }), 0);
      await pods.stop(3);
      rmSync(pods.bench.path("3.log"));
      pods.env = container.env;
      pods.launch(3);
      // Without the mismatch, the node would be ready after three election timeouts.
      let failedAtMs = Infinity;
      const look = async () => {
        const log = pods.bench.log("3");
        assert.notEqual(await pods.readiness(3), 200, log);
        if (log.includes("Connection to a peer failed")) {
          failedAtMs = Math.min(failedAtMs, performance.now());
        }
        return performance.now() - failedAtMs > 4_000 || null;
      };
      await eventually({ what: "the pod to fail for four election timeouts", look });

      await pods.kill(3);
      pods.env = [...container.env, { name: "RAFT_TLS_OPTIONAL", value: "true" }];
      await pods.start(3);
    } finally {
      await pods.bench.dispose();
    }
  });

  it("create no cluster from added pods while one of the first three is Pending", {
    timeout: TEST_TIMEOUT_MS,
  }, async () => {
    const pods = await Pods.create();
    const endpoints = [pods.address(1, portNamed("raft"))];
    const client = new RaftClient({ endpoints, tls: pods.tls, timeoutMs: WAIT_MAX_MS });
    try {
      const running = [1, 2, 4, 5];
      for (const ordinal of running) pods.schedule(ordinal);
      await Promise.all(running.map((ordinal) => pods.start(ordinal)));
      const look = () => pods.bench.log("1").includes("too_few_nodes") || null;
      await eventually({ what: "pod 1 to wait for a third initial member", look });
      await pods.start(3);
      const members = await eventually({
        what: "all pods to join",
        look: async () => {
          const { members } = await client.members();
          return members.length === scaledOrdinals.length ? members : null;
        },
      });
      assert.deepEqual(
        new Set(members.filter(({ id }) => id <= 3).map(({ address }) => address)),
        new Set(ordinals.map((ordinal) => pods.name(ordinal))),
      );
    } finally {
      client.close();
      await pods.bench.dispose();
    }
  });

  it("create no second cluster while a pod that was added by scaling may hold data", {
    timeout: TEST_TIMEOUT_MS,
  }, async () => {
    const pods = await Pods.create();
    const addressOf = (ordinal: number): string => pods.address(ordinal, portNamed("raft"));
    const client = new RaftClient({
      endpoints: ordinals.map(addressOf),
      tls: pods.tls,
      timeoutMs: WAIT_MAX_MS,
    });
    try {
      for (const ordinal of ordinals) await pods.start(ordinal);
      await new KeyValueClient(client).put("order", "paid");
      const added = scaledOrdinals.slice(ordinals.length);
      for (const ordinal of added) await pods.start(ordinal);
      await eventually({
        what: "the added pods to join under their names",
        look: async () => {
          const addresses = (await client.members()).members.map(({ address }) => address);
          return added.every((ordinal) => addresses.includes(pods.name(ordinal))) || null;
        },
      });
      for (const ordinal of scaledOrdinals) await pods.kill(ordinal);
      for (const ordinal of ordinals) {
        pods.deleteVolume(ordinal);
        rmSync(pods.bench.path(`${ordinal}.log`));
      }
      await Promise.all(ordinals.map((ordinal) => pods.start(ordinal)));
      await eventually({
        what: "the empty pods to wait for the added pods",
        look: () =>
          ordinals.every((ordinal) => {
            const identity = pods.bench.path(`volume-${ordinal}/data/identity`);
            assert.ok(!existsSync(identity), `pod ${ordinal} has created a second cluster`);
            return added.some((other) => pods.bench.log(`${ordinal}`).includes(addressOf(other)));
          }) || null,
      });
    } finally {
      client.close();
      await pods.bench.dispose();
    }
  });
});
