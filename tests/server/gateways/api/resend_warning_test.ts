import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { detectRuntime, Raft } from "../../../../mod.ts";
import { splitAtPort } from "../../../../src/base/address.ts";
import { type Logger, silentLogger } from "../../../../src/core/observability/logger.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";
import { requestBytes } from "./api_messages.ts";

const { network } = await detectRuntime();

describe("a client that the node cannot protect from resent writes", () => {
  it("causes one warning, at its first POST without an idempotency key", async () => {
    using folder = temporaryFolder();
    const versions: unknown[] = [];
    const warn: Logger["warn"] = (_, fields) => {
      if (fields?.["event"] === "client_resends_writes") versions.push(fields["version"]);
    };
    await using node = await Raft.start({
      nodeId: 1,
      dataPath: folder.path,
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      segmentBytes: 65_536,
      api: { host: "127.0.0.1", port: 0 },
      logger: { ...silentLogger, warn },
    });
    await node.ready("leader");
    const send = async (method: string, agent: string, more = {}): Promise<void> => {
      const stream = await network.connect({
        ...splitAtPort(node.apiAddress!)!,
        timeoutMs: 30_000,
      });
      const closed = new Promise((closed) => stream.start({ data: () => {}, closed }));
      const headers = { "user-agent": agent, ...more };
      stream.write(requestBytes(`${method} /v1/increment/count`, { headers }));
      await closed;
    };
    for (const agent of ["Deno/2.7.5", "Deno/2.9.6", "Bun/2.8.0"]) await send("POST", agent);
    await send("GET", "Deno/2.8.1");
    await send("POST", "Deno/2.8.2", { "idempotency-key": "once" });
    for (const agent of ["Deno/2.9.5", "Deno/2.7.6"]) await send("POST", agent);
    assert.deepEqual(versions, ["2.9.5"]);
  });
});
