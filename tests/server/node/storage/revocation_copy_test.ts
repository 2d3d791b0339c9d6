/** Tests a restart without the revocation list, with real files and TLS. */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Raft, RaftMonitor, RaftPort } from "../../../../mod.ts";
import { pagesOf } from "../../../../src/server/library/raft_monitor.ts";
import { TestAuthority } from "../../../e2e/kit/certificates.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

const own = await (await TestAuthority.create()).issue({ name: "node-1", isForServers: true });
const [FIRST, SECOND] = ["a".repeat(32), "b".repeat(32)];
const listen = "127.0.0.1:0";

function serverIn(directory: string) {
  const files = { "ca.crt": own.ca, "node.crt": own.certificate, "node.key": own.key };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  const [list, dataPath] = [join(directory, "revoked.txt"), join(directory, "data")];
  const network = { nodeId: 1, listen, tls: { directory } };
  const cluster = { dataPath, formation: { kind: "bootstrap" }, segmentBytes: 65_536 } as const;
  const start = (more = {}): Promise<Raft> => Raft.start({ ...network, ...cluster, ...more });
  return {
    network,
    cluster,
    start,
    copy: join(dataPath, "tls_revoked"),
    writeList: (...ids: string[]): void => writeFileSync(list, [...ids, "end"].join("\n")),
    loseList: (): void => rmSync(list),
    stateAfterStart: async () => {
      await using node = await start();
      return await stateOf(node);
    },
  };
}

async function stateOf(node: Raft) {
  await node.ready("leader");
  const { revocations, noteCodes = [] } = node.status();
  return { count: revocations?.count, hasAlarm: noteCodes.includes("certificate") };
}

describe("the copy of the revocation list", () => {
  it("applies while the list is missing, and yields even to an empty list", async () => {
    using folder = temporaryFolder();
    const server = serverIn(folder.path);
    await using node = await server.start();
    server.writeList(FIRST, SECOND);
    await node.renewCertificate();
    await node.stop();
    server.loseList();
    assert.deepEqual(await server.stateAfterStart(), { count: 2, hasAlarm: true });
    server.writeList();
    assert.deepEqual(await server.stateAfterStart(), { count: 0, hasAlarm: false });
    server.loseList();
    assert.deepEqual(await server.stateAfterStart(), { count: 0, hasAlarm: false });
  });

  it("also applies to a shared port and a monitor", async () => {
    using folder = temporaryFolder();
    const server = serverIn(folder.path);
    server.writeList(FIRST);
    await server.stateAfterStart();
    server.loseList();
    await using monitor = await RaftMonitor.open({ listen, tls: server.network.tls });
    await using port = await RaftPort.open(server.network);
    const node = await Raft.start({ ...server.cluster, port, monitor });
    assert.deepEqual(await stateOf(node), { count: 1, hasAlarm: true });
    assert.ok(pagesOf(monitor).tls!.revokedIds.has(FIRST));
  });

  it("prevents no start if it cannot be written, and is saved later", async () => {
    using folder = temporaryFolder();
    const server = serverIn(folder.path);
    await server.stateAfterStart();
    mkdirSync(`${server.copy}.new`);
    server.writeList(FIRST);
    await using node = await server.start();
    assert.equal((await stateOf(node)).count, 1);
    rmSync(`${server.copy}.new`, { recursive: true });
    await node.stop();
    server.loseList();
    assert.equal((await server.stateAfterStart()).count, 1);
  });

  it("prevents a start if it is damaged, but only while the list is missing", async () => {
    using folder = temporaryFolder();
    const server = serverIn(folder.path);
    await server.stateAfterStart();
    writeFileSync(server.copy, FIRST);
    await assert.rejects(server.stateAfterStart(), { code: "invalid_request" });
    server.writeList(FIRST);
    assert.deepEqual(await server.stateAfterStart(), { count: 1, hasAlarm: false });
  });
});
