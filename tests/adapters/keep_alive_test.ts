import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { it } from "node:test";
import { KEEP_ALIVE_MS } from "../../src/base/limits.ts";
import { withOnePair } from "../../src/tools/testing/_runtime_harness.ts";
import { createRealHarness } from "./real_harness.ts";
import { needsLinux } from "../kit/tools.ts";

/** The timer kind in /proc/net/tcp for a TCP keepalive probe. */
const PROBE_TIMER = "02";

/** Milliseconds until the next keepalive probe, for each connection of a port. */
async function probesOf(port: number): Promise<number[]> {
  const table = await readFile("/proc/net/tcp", "utf8");
  const hexPort = port.toString(16).toUpperCase().padStart(4, "0");
  // The table is not a snapshot. It can list a socket twice if other sockets open meanwhile.
  const probes = new Map<string, number>();
  for (const line of table.split("\n").slice(1)) {
    const [, local, remote, state, , timer = ""] = line.trim().split(/\s+/);
    const isOurs = local?.endsWith(`:${hexPort}`) || remote?.endsWith(`:${hexPort}`);
    if (!isOurs || state !== "01") continue;
    const [kind, inTicks = ""] = timer.split(":");
    const inMs = kind === PROBE_TIMER ? 10 * Number.parseInt(inTicks, 16) : Infinity;
    probes.set(`${local} ${remote}`, inMs);
  }
  return [...probes.values()];
}

const skip = needsLinux();

it("both sides enable TCP keepalive on a connection", { skip }, async () => {
  const harness = await createRealHarness();
  try {
    await withOnePair(harness, async ({ listener }) => {
      const probes = await probesOf(listener.port);
      assert.equal(probes.length, 2);
      for (const inMs of probes) assert.ok(inMs <= KEEP_ALIVE_MS, `probed in ${inMs} ms`);
    });
  } finally {
    await harness.dispose();
  }
});
