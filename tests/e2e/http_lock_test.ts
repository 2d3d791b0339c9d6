/** examples/http_lock.py against real nodes, and in competition with `raft lock`. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { lockPlaces } from "../../src/client/recipes/lock.ts";
import { valuesOf } from "../kit/slice.ts";
import { needsTool } from "../kit/tools.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, cleanEnvironment, resultOf, runRaft, startRaft } from "./kit/run_raft.ts";
import { itWithCluster, type TestCluster } from "./kit/test_cluster.ts";
import { TestNode } from "./kit/test_node.ts";
import { tlsOption } from "./kit/tls_everywhere.ts";

const skip = needsTool("python3");
const KILLS = valuesOf({ whole: 20, slice: 3 }).numRuns;
const examples = fileURLToPath(new URL("../../examples", import.meta.url));

function startPython(args: readonly string[], folder: string): OwnProcess {
  const environment = { ...cleanEnvironment(), PYTHONPATH: examples };
  return new OwnProcess({ command: ["python3", "-B", ...args], environment, folder });
}

/** Starts the nodes with API ports. In the Python scripts, `cluster` is a client for those ports. */
async function startWithApi(cluster: TestCluster, flags: readonly string[] = []) {
  const apis = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const start = (node: TestNode) => node.start(["--api", apis[node.id - 1]!, ...flags]);
  await Promise.all(cluster.nodes.map(start));
  await cluster.leader();
  const tls = tlsOption.tls?.directory;
  const urls = apis.map((api) => `${tls === undefined ? "http" : "https"}://${api}`);
  const head = "import os, time\nfrom http_lock import *\n" +
    `cluster = Cluster(${JSON.stringify(urls)}, ${JSON.stringify(tls) ?? "None"})\n` +
    // Unlike those of `raft tls`, the certificates of E2E_TLS fail Python 3.13's strict checks.
    "if cluster.context: cluster.context.verify_flags &= ~ssl.VERIFY_X509_STRICT\n";
  return { start, python: (script: string) => startPython(["-c", head + script], cluster.folder) };
}

const HTTP_WORKER = `
def log(event, token):
    with open("turns", "a") as file:
        file.write(f"{event} http {token}\\n")

while not os.path.exists("stop"):
    with Lock(cluster, "job", ttl=30) as lock:
        log("begin", lock.token)
        assert lock.put("last", str(lock.token))
        time.sleep(0.05)
        log("end", lock.token)
`;

const CLI_WORK =
  "for event in begin end; do echo $event cli $RAFT_LOCK_TOKEN >> turns; sleep 0.05; done";

itWithCluster({
  name: `an HTTP client and \`raft lock\` exclude each other during ${KILLS} leader kills`,
  skip,
}, async (cluster) => {
  const { folder } = cluster;
  const { start, python } = await startWithApi(cluster);
  writeFileSync(join(folder, "turns"), "");
  const lines = () => readFileSync(join(folder, "turns"), "utf8").split("\n").slice(0, -1);
  const count = (side: string) => lines().filter((line) => line.startsWith(`end ${side}`)).length;
  const processes = [python(HTTP_WORKER), python(HTTP_WORKER)];
  let isOver = false;
  const cliWorker = async (): Promise<void> => {
    const args = ["lock", "job", "--ttl", "30s", "--wait", "5m", "-e", cluster.endpoints.join(",")];
    while (!isOver) {
      const child = startRaft([...args, "--", "sh", "-c", CLI_WORK], { folder });
      processes.push(child);
      assertExit(await resultOf(child, args), 0);
    }
  };
  const killLeaders = async (): Promise<void> => {
    for (let kill = 0; kill <= KILLS && !isOver; kill += 1) {
      const [http, cli] = [count("http"), count("cli")];
      const look = () => isOver || count("http") > http + 1 && count("cli") > cli + 1 || null;
      await eventually({ what: "acquisitions on both sides", look });
      if (kill === KILLS || isOver) break;
      const leader = await cluster.leader();
      await leader.kill();
      await cluster.leader(leader);
      await start(leader);
      await cluster.caughtUp();
    }
    isOver = true;
    writeFileSync(join(folder, "stop"), "");
  };
  try {
    const httpWorkers = processes.map(async (child) => assertExit(await resultOf(child, []), 0));
    await Promise.all([...httpWorkers, cliWorker(), cliWorker(), killLeaders()]);
  } finally {
    isOver = true;
    await Promise.all(processes.map((child) => child.kill()));
  }
  const turns = lines();
  let lastToken = 0;
  for (let at = 0; at < turns.length; at += 2) {
    const [event, side, token] = turns[at]!.split(" ");
    assert.deepEqual([event, turns[at + 1]], ["begin", `end ${side} ${token}`]);
    assert.ok(Number(token) > lastToken, `token ${token} follows ${lastToken}`);
    lastToken = Number(token);
  }
  console.log(`${KILLS} kills, acquisitions: ${count("http")} HTTP, ${count("cli")} raft lock`);
});

itWithCluster({
  name: "the Python example renews on another node, and releases at `raft lock break`",
  skip,
}, async (cluster) => {
  const { python } = await startWithApi(cluster);
  const { store } = await cluster.client();
  const holder = python(`
with Lock(cluster, "job", ttl=12) as lock:
    while lock.put("last", "in time") and lock.held():
        time.sleep(0.1)
    late = Lock(cluster, "job")
    late.key, late.token = lock.key, lock.token
assert not late.put("last", "late")
`);
  try {
    const look = async () => {
      if (!holder.isRunning) assert.fail((await resultOf(holder, [])).stderr);
      return (await lockPlaces(store, "job"))[0] ?? null;
    };
    const { leaseId } = await eventually({ what: "the holder", look });
    await cluster.node(1).kill();
    let lastMs = Infinity;
    await eventually({
      what: "a renewal",
      look: async () => {
        const beforeMs = lastMs;
        lastMs = (await store.lease(leaseId)).lease.remainingMs;
        return lastMs > beforeMs + 1000 || null;
      },
    });
    assertExit(await cluster.run(["lock", "break", "job", "--confirm", "job"]), 0);
    assertExit(await resultOf(holder, []), 0);
  } finally {
    await holder.kill();
  }
});

for (const role of ["leader", "follower"]) {
  itWithCluster({
    name: `the Python example keeps its lock if the ${role} that it uses is paused`,
    skip,
  }, async (cluster) => {
    const { python } = await startWithApi(cluster, ["--election-timeout", "2s"]);
    const leader = await cluster.leader();
    const node = role === "leader" ? leader : cluster.nodes.find((one) => one !== leader)!;
    const holder = python(`
import signal
cluster.preferred = ${node.id - 1}
with Lock(cluster, "job", ttl=20) as lock:
    os.kill(${node.process.pid}, signal.SIGSTOP)
    paused = now()
    while lock._valid_until < paused + lock.ttl:
        assert lock.held()
        time.sleep(0.05)  # The example has no event for a renewal, so this loop polls.
    assert lock.put("last", "after a renewal")
`);
    try {
      assertExit(await resultOf(holder, []), 0);
    } finally {
      await holder.kill();
      await node.kill();
    }
  });
}

/** A node that responds to the first renewal only after the third arrives, and to no other. */
const LATE_RENEWAL = `
import http.server, threading
from http_lock import Cluster, Lock, now

arrivals, third = [], threading.Event()

class Node(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        arrivals.append(now())
        if len(arrivals) == 3:
            third.set()
        (third if len(arrivals) == 1 else threading.Event()).wait()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n{}")

server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
threading.Thread(target=server.serve_forever, daemon=True).start()
lock = Lock(Cluster([f"http://127.0.0.1:{server.server_port}"]), "job", ttl=8)
lock.lease, lock._valid_until = 1, 0
before = now()
lock._renew(retry_for=8)
assert before + lock.ttl <= lock._valid_until <= arrivals[0] + lock.ttl
`;

itWithCluster({
  name: "the Python example counts a late renewal, from the time at which it was sent",
  nodeCount: 0,
  skip,
}, async ({ folder }) => {
  assertExit(await resultOf(startPython(["-c", LATE_RENEWAL], folder), []), 0);
});

itWithCluster({
  name: "the Python example works with the certificates of `raft tls`",
  nodeCount: 0,
  skip,
}, async ({ folder }) => {
  const environment = { RAFT_TLS_DIR: "" };
  for (const line of ["ca --cluster e2e", "issue 1 --san 127.0.0.1", "client app --role writer"]) {
    assertExit(await runRaft(["tls", ...line.split(" ")], { folder, environment }), 0);
  }
  const [address, api, unused] = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const node = new TestNode({
    id: 1,
    address: address!,
    folder,
    flags: ["--bootstrap", "--cluster", "e2e", "--api", api!],
    variables: { RAFT_TLS_DIR: join(folder, "tls", "node-1") },
  });
  try {
    await node.start();
    const args = [join(examples, "http_lock.py"), "job", `https://${unused}`, `https://${api}`];
    const result = await resultOf(startPython([...args, "--tls", "tls/app"], folder), args);
    assertExit(result, 0);
    assert.match(result.stdout, /^acquired with token \d+\nwritten\n$/);
  } finally {
    await node.kill();
  }
});
