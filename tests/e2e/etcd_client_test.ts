import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { healthy, startEtcdNodes } from "./kit/etcd_nodes.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { OwnProcess } from "./kit/own_process.ts";

const program = join(dirname(fileURLToPath(import.meta.url)), "etcd_client.mjs");

describe("raft start --etcd", () => {
  it("is compatible with the npm client etcd3", { timeout: TEST_TIMEOUT_MS }, async () => {
    const folder = mkdtempSync(join(tmpdir(), "raft-e2e-"));
    const nodes = await startEtcdNodes(folder, await findFreePorts(2));
    try {
      const endpoints = nodes.map(({ endpoint }) => endpoint);
      await Promise.all(endpoints.map(healthy));
      const client = new OwnProcess({ command: ["node", program, endpoints.join(",")] });
      const { code } = await client.ended;
      assert.equal(code, 0, Buffer.concat(client.output.stderr).toString());
    } finally {
      await Promise.all(nodes.map((node) => node.process.kill()));
      rmSync(folder, { recursive: true, force: true });
    }
  });
});
