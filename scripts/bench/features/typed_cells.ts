/**
 * Cells of typed state, through the library, the HTTP API and the command line.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { eventually } from "../../../tests/e2e/kit/eventually.ts";
import { type Cell, runMany, type Side, sidesOf } from "./cell.ts";
import { fetchJson, type RaftTarget, type Testbed } from "./testbed.ts";
import definition from "./typed_machine.ts";

const BATCH_ITEMS = 1_000;
const DAY_MS = 86_400_000;
const MODULE_PATH = fileURLToPath(new URL("typed_machine.ts", import.meta.url));

interface TypedTarget extends RaftTarget {
  readonly typed: ReturnType<typeof definition.client>;
}

interface TypedOptions {
  readonly items?: number;
  /** The number of timers that are not due. */
  readonly timers?: number;
  readonly hasPage?: boolean;
}

function inBatches(
  size: number,
  send: (batch: { first: number; count: number }) => Promise<unknown>,
): Promise<void> {
  return runMany({ count: Math.ceil(size / BATCH_ITEMS), inFlight: 1 }, (number) => {
    const first = number * BATCH_ITEMS;
    return send({ first, count: Math.min(BATCH_ITEMS, size - first) });
  });
}

export async function startTyped(
  testbed: Testbed,
  { items = 0, timers = 0, hasPage = false }: TypedOptions,
): Promise<TypedTarget> {
  const flags = ["--state-machine", MODULE_PATH];
  const target = await testbed.startRaft({ port: "--api", flags, hasPage });
  const typed = definition.client(target.client);
  await inBatches(items, (batch) => typed.load(batch));
  await inBatches(timers, (batch) => typed.plan({ ...batch, afterMs: DAY_MS }));
  return { ...target, typed };
}

/** Returns the sides of a request that the library sends with `send`. */
function requestSides(
  { cluster, address, command }: TypedTarget,
  { kind, request }: { readonly kind: "propose" | "query"; readonly request: object },
  send: () => Promise<unknown>,
): Side[] {
  const body = JSON.stringify(request);
  return sidesOf(cluster, {
    library: send,
    http: () => fetchJson(`http://${address}/v1/${kind}`, { method: "POST", body }),
    cli: () => command(kind, body),
  });
}

const command: Cell = {
  name: "typed/command",
  size: 1_000,
  summary: (size) => `change one of ${size} items`,
  async setUp(testbed, items) {
    const target = await startTyped(testbed, { items });
    const request = { increment: 0 };
    return requestSides(target, { kind: "propose", request }, () => target.typed.increment(0));
  },
};

const query: Cell = {
  name: "typed/query",
  size: 1_000,
  summary: (size) => `read one of ${size} items; "scan" reads all of them`,
  async setUp(testbed, items) {
    const target = await startTyped(testbed, { items });
    return [
      ...requestSides(target, { kind: "query", request: { item: 0 } }, () => target.typed.item(0)),
      ...sidesOf(target.cluster, { scan: () => target.typed.total() }),
    ];
  },
};

const timers: Cell = {
  name: "typed/timers",
  size: 200,
  summary: (size) => `schedule ${size} timers, and wait until they have fired`,
  async setUp(testbed, size) {
    const { cluster, typed } = await startTyped(testbed, {});
    let plannedCount = 0;
    const hasFiredAll = async () => await typed.firedCount() === plannedCount || null;
    return sidesOf(cluster, {
      async library() {
        plannedCount += size;
        await inBatches(size, (batch) => typed.plan({ ...batch, afterMs: 0 }));
        await eventually({ what: "all timers", look: hasFiredAll });
      },
    });
  },
};

const liveQueries: Cell = {
  name: "typed/live",
  size: 100,
  summary: (size) => `open and close ${size} live queries; change one of as many open ones`,
  async setUp(testbed, size) {
    const { cluster, typed } = await startTyped(testbed, { items: 2 * size });
    const open = (first: number) =>
      Promise.all(Array.from({ length: size }, async (_, at) => {
        const results = typed.item.subscribe(first + at)[Symbol.asyncIterator]();
        await results.next();
        return results;
      }));
    const [changing] = await open(0);
    return sidesOf(cluster, {
      open: async () => await Promise.all((await open(size)).map((results) => results.return!())),
      change: () => Promise.all([typed.increment(0), changing!.next()]),
    });
  },
};

const exports: Cell = {
  name: "typed/export",
  size: 1_000,
  summary: (size) => `export ${size} items`,
  async setUp(testbed, items) {
    const { cluster, command } = await startTyped(testbed, { items });
    return sidesOf(cluster, { cli: () => command("export") });
  },
};

export const typedCells: readonly Cell[] = [command, query, timers, liveQueries, exports];
