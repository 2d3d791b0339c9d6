/**
 * Runs examples/self_managed_service.ts from the installed package, with one instance on each of
 * Node, Deno and Bun. The test uses only the service's HTTP routes and the library.
 */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { verifyBackups } from "../../mod.ts";
import { elapse, eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { copyExamples, createProject, runners } from "./kit/installed_package.ts";
import { OwnProcess } from "./kit/own_process.ts";

const EXAMPLE = "self_managed_service.ts";

/** The pause between the votes of one writer. */
const WRITE_PAUSE_MS = 10;

const project = await createProject();
copyExamples(project.path);
const commands = Object.values(runners).map((runner) => [...runner, EXAMPLE]);
const ports = await findFreePorts(6);
const addresses = ports.slice(0, 3).map((port) => `127.0.0.1:${port}`);
const destination = join(project.path, "backups");
const SLOTS = [0, 1, 2];
const instances: OwnProcess[] = [];

interface Status {
  readonly clusterId: string;
  readonly commitIndex: number;
  readonly members: readonly { id: number; address: string; voter: boolean }[];
  readonly health: { readonly status: string };
}

function start(slot: number): void {
  instances[slot] = new OwnProcess({
    command: commands[slot]!,
    folder: project.path,
    logPath: join(project.path, `${slot}.log`),
    environment: {
      ...process.env,
      HTTP: String(ports[3 + slot]),
      LISTEN: addresses[slot]!,
      FIND: addresses.join(","),
      DATA: `data/${slot}`,
      REPLACE_AFTER_MS: "3000",
      BACKUP_EVERY_MS: "2000",
    },
  });
}

async function destroy(slot: number): Promise<void> {
  await instances[slot]!.kill();
  rmSync(join(project.path, "data", String(slot)), { recursive: true });
}

/** Returns the body of a successful response, or null. */
async function request(slot: number, path: string, method = "GET"): Promise<string | null> {
  try {
    const response = await fetch(`http://127.0.0.1:${ports[3 + slot]}${path}`, { method });
    const body = await response.text();
    return response.ok ? body : null;
  } catch {
    return null;
  }
}

function awaitResponse(slot: number, path: string): Promise<string> {
  return eventually({ what: `${path} on instance ${slot}`, look: () => request(slot, path) });
}

/** Waits until every instance reports three voters, whose ids are not in `formerIds`. */
function awaitHealthy(formerIds: readonly number[] = []): Promise<Status> {
  const isHealthy = (status: Status | null): boolean =>
    status?.members.length === 3 && status.health.status === "healthy" &&
    status.members.every(({ id, voter }) => voter && !formerIds.includes(id));
  const look = async (): Promise<Status | null> => {
    const bodies = await Promise.all(SLOTS.map((slot) => request(slot, "/raft/status")));
    const statuses = bodies.map((body): Status | null => JSON.parse(body ?? "null"));
    return statuses.every(isHealthy) ? statuses[0]! : null;
  };
  return eventually({ what: "three healthy voters", look }).catch((cause) => {
    const logs = SLOTS.map((slot) => readFileSync(join(project.path, `${slot}.log`), "utf8"));
    throw new Error(logs.map((log) => log.slice(-3_000)).join("\n"), { cause });
  });
}

async function assertCounted(names: readonly string[]): Promise<void> {
  for (const slot of SLOTS) {
    const votes = new Map<string, number>(JSON.parse(await awaitResponse(slot, "/votes")));
    assert.deepEqual(names.filter((name) => votes.get(name) !== 1), []);
  }
}

describe("the self-managed service", () => {
  after(async () => {
    await Promise.all(instances.map((instance) => instance.kill()));
    project.remove();
  });

  it("has fewer than 80 lines", () => {
    assert.ok(readFileSync(join(project.path, EXAMPLE), "utf8").split("\n").length <= 80);
  });

  it("survives the replacement of every instance, and the loss of all disks", {
    timeout: 3 * TEST_TIMEOUT_MS,
  }, async (test) => {
    mkdirSync(destination);
    start(0);
    await awaitResponse(0, "/raft/livez");
    assert.equal(await request(0, "/raft/health"), null);
    [1, 2].forEach(start);
    const { clusterId, members } = await awaitHealthy();

    const acknowledged: string[] = [];
    let isWriting = true;
    test.after(() => void (isWriting = false));
    const writers = SLOTS.map(async (slot) => {
      for (let count = 0; isWriting; count += 1, await elapse(WRITE_PAUSE_MS)) {
        const name = `${slot}-${count}`;
        if (await request(slot, `/votes/${name}`, "POST") !== null) acknowledged.push(name);
      }
    });
    const formerIds: number[] = [];
    for (const slot of SLOTS) {
      const before = acknowledged.length;
      formerIds.push(members.find(({ address }) => address === addresses[slot])!.id);
      await destroy(slot);
      start(slot);
      assert.equal((await awaitHealthy(formerIds)).clusterId, clusterId);
      await eventually({ what: "more votes", look: () => acknowledged.length > before || null });
    }
    isWriting = false;
    await Promise.all(writers);
    await assertCounted(acknowledged);

    const { commitIndex } = await awaitHealthy();
    await eventually({
      what: "a backup with all votes",
      look: async () => {
        const [latest] = await verifyBackups({ destination, latest: true });
        return latest!.problem === null && latest!.index >= commitIndex || null;
      },
    });
    await Promise.all(SLOTS.map(destroy));
    SLOTS.forEach(start);
    assert.notEqual((await awaitHealthy()).clusterId, clusterId);
    await assertCounted(acknowledged);
    for (const slot of SLOTS) {
      const metrics = await awaitResponse(slot, "/raft/metrics");
      assert.match(metrics, /^process_resident_memory_bytes [1-9]/m);
    }

    // A connection with an unfinished request must not keep an instance running.
    for (const slot of SLOTS) {
      const socket = connect(ports[3 + slot]!, "127.0.0.1").on("error", () => {});
      test.after(() => socket.destroy());
      await new Promise((resolve) => socket.write("GET /votes HTTP/1.1\r\n", resolve));
      await awaitResponse(slot, "/raft/livez");
    }
    for (const instance of instances) instance.signal("SIGTERM");
    for (const { ended } of instances) assert.deepEqual(await ended, { code: 0, signal: null });
  });
});
