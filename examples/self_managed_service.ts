/**
 * An HTTP service that runs the same code on every instance. The instances find each other, replace
 * a lost instance, and restore their backup if all disks are lost. It needs `npm install zod`,
 * a folder `backups`, and on a network address the result of `raft secret new` in RAFT_SECRET.
 *
 *   HTTP=8001 LISTEN=127.0.0.1:7301 DATA=data/a node self_managed_service.ts
 *
 * Run two more with their own HTTP port and DATA, and LISTEN on the ports 7302 and 7303. Then:
 *
 *   curl -X POST http://127.0.0.1:8001/votes/tea
 *   curl http://127.0.0.1:8002/votes
 */
import { createServer } from "node:http";
import process, { env } from "node:process";
import { defineStateMachine, Raft, RaftError, RaftMonitor } from "raft";
import { z } from "zod";

const poll = defineStateMachine({ votes: new Map<string, number>() })
  .command("vote", z.string().max(100), ({ votes }, name) => {
    votes.set(name, (votes.get(name) ?? 0) + 1);
    return votes.get(name);
  })
  .query("results", ({ votes }) => [...votes]);

// The probes and metrics under /raft/ respond before the node has found its cluster.
const monitor = await RaftMonitor.open({ basePath: "/raft" });
let client: ReturnType<typeof poll.client> | null = null;

async function handle(request: Request): Promise<Response> {
  const [, route, name] = new URL(request.url).pathname.split("/");
  if (route === "raft") return await monitor.handle(request);
  if (route !== "votes") return new Response("Not found\n", { status: 404 });
  if (client === null) return new Response("Starting\n", { status: 503 });
  const isVote = request.method === "POST" && name !== undefined;
  return Response.json(isVote ? await client.vote(name) : await client.results());
}

const server = createServer(async ({ url, method = "GET" }, outgoing) => {
  try {
    const response = await handle(new Request(`http://localhost${url}`, { method }));
    outgoing.writeHead(response.status, Object.fromEntries(response.headers));
    outgoing.end(await response.text());
  } catch (error) {
    // After 503, a retry is safe. After 504, the vote may have been counted.
    const status = !(error instanceof RaftError) ? 500 : error.applied === "no" ? 503 : 504;
    outgoing.writeHead(status).end(`${error}\n`);
  }
}).listen(Number(env["HTTP"] ?? 8001), env["HOST"] ?? "127.0.0.1");

const raft = await Raft.start({
  clusterName: "poll",
  dataPath: env["DATA"] ?? "data/a",
  listen: env["LISTEN"] ?? "127.0.0.1:7301",
  tls: env["RAFT_SECRET"] ? { secret: env["RAFT_SECRET"] } : undefined,
  discovery: {
    find: env["FIND"] ?? "127.0.0.1:7301,127.0.0.1:7302,127.0.0.1:7303",
    voters: 3,
    replaceAfterMs: Number(env["REPLACE_AFTER_MS"] ?? 60_000),
  },
  selfRepair: true,
  backup: {
    destination: env["BACKUPS"] ?? "backups",
    everyMs: Number(env["BACKUP_EVERY_MS"] ?? 60_000),
    keep: "24h,7d",
    restore: "latest",
    allowNew: true,
  },
  stateMachine: poll,
  monitor,
  logger: console,
});
client = poll.client(raft);

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => raft.stop());
const { error } = await raft.stopped;
// Otherwise a busy keep-alive connection would keep the process running.
server.closeAllConnections();
server.close();
if (error !== null) throw error;
