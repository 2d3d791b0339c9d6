/**
 * One node for scripts/measure_sqlite.ts. Its argument is the node's options as JSON. It sends its
 * address after it has started. A joining node sends a second message after it has caught up.
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import SqliteMachine from "../../examples/sqlite_state/machine.ts";
import { decodeResponse, encodeRequest } from "../../examples/sqlite_state/request.ts";
import { type NodeOptions, Raft, silentLogger } from "../../mod.ts";

const TIMER_MS = 5;

let [lastMs, pauseMs] = [performance.now(), 0];
function measurePause(): void {
  const nowMs = performance.now();
  pauseMs = Math.max(pauseMs, nowMs - lastMs);
  lastMs = nowMs;
}
setInterval(measurePause, TIMER_MS);

const options: NodeOptions = JSON.parse(process.argv[2]!);
const raft = await Raft.start({
  ...options,
  stateMachine: new SqliteMachine(),
  logger: silentLogger,
});
process.on("disconnect", () => process.exit(1));
process.on("message", async (message) => {
  if (message === "snapshot") await raft.triggerSnapshot();
  measurePause();
  process.send!(pauseMs);
  if (message === "pause") pauseMs = 0;
});
process.send!(raft.address);

if (options.formation.kind === "join") {
  const query = encodeRequest(["SELECT * FROM done"]);
  const hasLastWrite = () =>
    raft.query(query, { consistency: "stale" }).then(
      ({ result }) => "results" in decodeResponse(result),
      () => false,
    );
  while (!await hasLastWrite()) await sleep(50);
  process.send!("caught up");
}
