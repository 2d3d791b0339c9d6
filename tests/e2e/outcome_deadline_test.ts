/** A command must exit at its deadline, even if its connection never closes. */
import assert from "node:assert/strict";
import { createServer, type Socket } from "node:net";
import { it } from "node:test";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { errorOf, runRaft } from "./kit/run_raft.ts";

it(
  "outcome: a put times out as not applied if the node never responds",
  { timeout: TEST_TIMEOUT_MS },
  async () => {
    const sockets: Socket[] = [];
    const server = createServer((socket) => void sockets.push(socket.resume()));
    const [port] = await findFreePorts(1);
    await new Promise<void>((resolve) => server.listen({ host: "127.0.0.1", port }, resolve));
    try {
      const words = ["put", "key", "value", "-o", "json", "-t", "500ms", "-e", `127.0.0.1:${port}`];
      const answer = await runRaft(words);
      assert.equal(answer.exit, 5, answer.stderr);
      assert.equal(errorOf(answer).applied, "no");
      assert.ok(sockets.length > 0, "the client connected");
    } finally {
      for (const socket of sockets) socket.destroy();
      server.close();
    }
  },
);
