import { createServer, type Server } from "node:net";
import process from "node:process";

/**
 * Below the ephemeral port range, so that an outgoing connection cannot take the port of a node
 * that is restarting.
 */
const PORT_FIRST = 20_000;
const BLOCK_SIZE = 100;
const BLOCKS = 120;

/** The first block to try. The test runner gives each file a different number. */
let nextBlock = Number(process.env["TEST_PORT_BLOCK"] ?? process.pid) % BLOCKS;

/** The unused ports of this process's current block. */
let ports: number[] = [];

/** Serializes concurrent calls. */
let turn: Promise<unknown> = Promise.resolve();

/** Returns null if the port is in use. */
function listenOn(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(null));
    server.listen({ host: "127.0.0.1", port }, () => resolve(server));
  });
}

/**
 * Reserves a block of ports by listening on its first port until this process exits. Finding a port
 * free is not enough, because another test's node may be about to use it.
 */
async function claimBlock(): Promise<number[]> {
  for (let tried = 0; tried < BLOCKS; tried += 1) {
    const first = PORT_FIRST + nextBlock * BLOCK_SIZE;
    nextBlock = (nextBlock + 1) % BLOCKS;
    const claim = await listenOn(first);
    claim?.unref();
    if (claim !== null) return Array.from({ length: BLOCK_SIZE - 1 }, (_, i) => first + 1 + i);
  }
  throw new Error(`Each of ${BLOCKS} blocks of ports is taken by another process`);
}

async function take(count: number): Promise<number[]> {
  const taken: number[] = [];
  while (taken.length < count) {
    if (ports.length === 0) ports = await claimBlock();
    const port = ports.shift()!;
    const server = await listenOn(port);
    if (server === null) continue;
    await new Promise((resolve) => server.close(resolve));
    taken.push(port);
  }
  return taken;
}

/** Returns free ports on 127.0.0.1. No port is returned twice, even across processes. */
export function findFreePorts(count: number): Promise<number[]> {
  const found = turn.then(() => take(count));
  turn = found.catch(() => {});
  return found;
}
