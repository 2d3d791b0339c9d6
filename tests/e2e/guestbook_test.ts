/** Runs examples/guestbook with the command from the README, and kills its leader. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, documentOf, type Json, runRaft } from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const limit = { timeout: TEST_TIMEOUT_MS };
const IDS = [1, 2, 3];

describe("the guestbook example", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-guestbook-"));
  const logPath = join(folder, "output.log");
  const printed = (): string => readFileSync(logPath, "utf8");
  let example: OwnProcess;
  let ports: number[];
  let nodes: string;

  const urlOf = (id: number): string => `http://127.0.0.1:${ports[id - 1]}`;
  const pidsOf = (id: number): number[] =>
    [...printed().matchAll(new RegExp(`instance ${id}: .*process (\\d+)`, "g"))]
      .map(([, pid]) => Number(pid));

  async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const look = async (): Promise<true | null> => {
      assert.ok(example.isRunning, printed());
      return await holds() || null;
    };
    await eventually({ what, look });
  }

  /** Follows the events of an instance as a browser does, but without reconnecting. */
  async function openPage(id: number): Promise<{ state: Json }> {
    const page: { state: Json } = { state: null };
    get(`${urlOf(id)}/events`, (input) => {
      input.on("error", () => {});
      createInterface({ input }).on("error", () => {}).on("line", (line) => {
        if (line.startsWith("data: ")) page.state = JSON.parse(line.slice("data: ".length));
      });
    }).on("error", () => {});
    await until(`the state of instance ${id}`, () => page.state?.leader !== undefined);
    return page;
  }

  function send(id: number, body: string): Promise<void> {
    const put = () => fetch(`${urlOf(id)}/messages/${body}`, { method: "PUT", body });
    return until(`the message "${body}"`, async () => (await put()).ok);
  }

  async function sql(statement: string): Promise<Json[][]> {
    const args = ["sql", statement, "--endpoints", nodes, "--timeout", "1m", "-o", "json"];
    return documentOf(await runRaft(args, { environment: plainVariables })).rows;
  }

  before(async () => {
    ports = await findFreePorts(6);
    nodes = ports.splice(3).map((port) => `127.0.0.1:${port}`).join();
    const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
    const flags = ["--ports", ports.join(), "--nodes", nodes, "--data", folder, "--period", "1"];
    const command = [...scripts.example.split(" "), ...flags];
    example = new OwnProcess({ command, folder: root, logPath });
    await until("three instances", () => IDS.every((id) => pidsOf(id).length === 1));
  }, limit);

  after(async () => {
    example.signal("SIGTERM");
    assert.deepEqual(await example.ended, { code: 0, signal: null }, printed());
    rmSync(folder, { recursive: true });
  }, limit);

  it("applies each migration once, and runs the job on one instance", limit, async () => {
    assert.deepEqual(await sql("SELECT count(*) FROM __drizzle_migrations"), [[2]]);
    assert.match(await (await fetch(urlOf(1))).text(), /<title>Guestbook/);
    await until("a run that two instances skip", () => {
      const runs = [...printed().matchAll(/(instance \d): report (\S+) ran here/g)];
      return runs.some(([, by, time]) => printed().split(`${time} done on ${by}`).length === 3);
    });
  });

  it("keeps its messages, its pages and its job after the leader is killed", limit, async () => {
    const pages = await Promise.all(IDS.map(openPage));
    const leader: number = pages[0]!.state.leader;
    const survivors = IDS.filter((id) => id !== leader);
    await send(leader, "before");
    process.kill(pidsOf(leader)[0]!, "SIGKILL");
    for (const id of survivors) await send(id, "after");

    await until("the restart", () => pidsOf(leader).length === 2);
    pages[leader - 1] = await openPage(leader);
    for (const page of pages) {
      await until("a report of both messages", () => page.state.reports[0]?.messageCount >= 2);
      assert.deepEqual(page.state.messages.map(({ body }: Json) => body), ["after", "before"]);
    }
  });

  it("stores no report after a holder with a higher token has written", limit, async () => {
    await sql("REPLACE INTO fences VALUES ('jobs/report', 1000000000)");
    const stored = await sql("SELECT * FROM reports");
    await until("a rejected run", () => printed().includes("stale fencing token"));
    assert.deepEqual(await sql("SELECT * FROM reports"), stored);

    // No report can update the page now, so only the subscription to the messages does.
    const page = await openPage(1);
    await sql("INSERT INTO messages (key, body) VALUES ('cli', 'from raft sql')");
    await until("the row from raft sql", () => page.state.messages[0].body === "from raft sql");

    await sql("DELETE FROM fences");
    const seen = printed().length;
    await until("a run after the reset", () => printed().includes("ran here", seen));
  });

  // The repository's type check omits the example, because Drizzle may not be installed.
  it("type-checks", limit, async () => {
    const project = join(folder, "tsconfig.json");
    const settings = {
      extends: join(root, "tsconfig.json"),
      compilerOptions: { typeRoots: [join(root, "node_modules/@types")] },
      include: [join(root, "examples/guestbook/*.ts")],
      exclude: [],
    };
    writeFileSync(project, JSON.stringify(settings));
    const command = ["node", join(root, "node_modules/typescript/bin/tsc")];
    assertExit(await runRaft(["--project", project], { command }), 0);
  });
});
