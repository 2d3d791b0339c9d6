/** Crashes the leader during a script of increments, and retries as reference/errors.md advises. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe } from "node:test";
import { eventually } from "./kit/eventually.ts";
import { assertExit, resultOf, type RunResult, startRaft } from "./kit/run_raft.ts";
import { itWithCluster, type TestCluster } from "./kit/test_cluster.ts";

const LINE_COUNT = 100;
/** With two voters, the crash also ends the quorum, so the script always fails. */
const options = { nodeCount: 2, flags: ["--store", "sql"] };

/** Runs the script, kills the leader after `resultCount` results, and restarts it after the failure. */
async function runWithCrash(
  cluster: TestCluster,
  command: string,
  lines: readonly string[],
  resultCount: number,
) {
  const leader = await cluster.leader();
  // A timeout applies to each line of the shell, but would limit a SQL script as a whole.
  const flags = command === "shell" ? ["--timeout", "8s"] : ["--autocommit"];
  const args = [command, "--json", ...flags, "-e", cluster.endpoints.join(",")];
  const child = startRaft(args, { environment: cluster.variables });
  child.write(lines.slice(0, -1).join(""));
  await eventually({
    what: `${resultCount} results`,
    look() {
      assert.ok(child.isRunning, Buffer.concat(child.output.stderr).toString());
      return Buffer.concat(child.output.stdout).toString().split("\n").length > resultCount || null;
    },
  });
  await leader.kill();
  child.endInput(lines.at(-1));
  const result = await resultOf(child, args);
  await leader.start();
  await cluster.leader();
  return result;
}

const permitsWholeRetry = ({ exit }: RunResult) => exit === 5 || exit === 6;

function itAppliesEachLineOnce(resultCount: number): void {
  itWithCluster({ ...options, name: "applies each line of raft shell once" }, async (cluster) => {
    await cluster.start();
    const lines = Array<string>(LINE_COUNT).fill("incr total\n");
    const failed = await runWithCrash(cluster, "shell", lines, resultCount);
    const results = failed.stdout.trim().split("\n").map((line) => JSON.parse(line));
    const rest = permitsWholeRetry(failed) ? lines : lines.slice(results.length - 1);
    const { exit, requestId } = results.at(-1).error;
    if (exit === 7) rest[0] = `incr total --request-id ${requestId}\n`;
    assertExit(await cluster.feed(rest.join(""), ["shell", "--timeout", "1m"]), 0);
    assert.equal((await cluster.document(["get", "total"])).value, `${LINE_COUNT}`);
  });

  itWithCluster(
    { ...options, name: "applies each line of raft sql --autocommit once" },
    async (cluster) => {
      await cluster.start();
      const sql = async (text: string) => {
        const result = await cluster.feed(text, ["sql", "--timeout", "1m"]);
        assertExit(result, 0);
        return result.stdout;
      };
      await sql("CREATE TABLE t AS SELECT 0 AS total, 0 AS line");
      const lines = Array.from(
        { length: LINE_COUNT },
        (_, at) => `UPDATE t SET total = total + 1, line = ${at + 1} RETURNING total;\n`,
      );
      const failed = await runWithCrash(cluster, "sql", lines, resultCount);
      const { applied, message } = JSON.parse(failed.stderr).error;
      const failedLine = Number(/line (\d+)/.exec(message)![1]);
      // SQL has no request ids, so the caller checks whether the failed line was committed.
      const isCommitted = Number(await sql("SELECT line FROM t")) === failedLine;
      const rest = lines.slice(isCommitted ? failedLine : failedLine - 1);
      await sql((permitsWholeRetry(failed) || applied === "no" ? lines : rest).join(""));
      assert.equal(Number(await sql("SELECT total FROM t")), LINE_COUNT);
    },
  );
}

describe("a script whose leader crashes during a line", () => itAppliesEachLineOnce(1));

// The failed line is then certainly not applied, so only the earlier lines forbid a whole retry.
describe("a script whose leader crashes between lines", () =>
  itAppliesEachLineOnce(LINE_COUNT - 1));
