/** Runs a real node with the real cipher, whose WebCrypto calls cannot run on virtual time. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { KeyValueClient, Raft, restoreBackup, verifyBackups } from "../../../mod.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { verifyBackup } from "../../../src/core/storage/snapshots/snapshot_file.ts";
import { generateIdentity } from "../../../src/server/backup/encryption/age_cipher.ts";
import { readChunkKeyId } from "../../../src/server/backup/archive/archive_chunk.ts";
import { listChunks } from "../../../src/server/backup/archive/archive_listing.ts";
import { openLocation } from "../../../src/server/backup/backup_location.ts";
import { scanDestination } from "../../../src/server/backup/restore/destination_survey.ts";
import { eventually } from "../../e2e/kit/eventually.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { needsTool } from "../../kit/tools.ts";
import { FakeHost } from "../../cli/fake_host.ts";
import { runLine } from "../../cli/run_line.ts";

const VALUE = "a stored value";
const runtime = await detectRuntime();
const [oldKey, newKey] = [await generateIdentity(), await generateIdentity()];
const bothKeys = `${newKey}\n${oldKey}\n`;

describe("an encrypted destination", () => {
  let folder: ReturnType<typeof temporaryFolder>;
  /** Has a backup with the old key, and later chunks with the new key. */
  let original: string;
  let snapshot: string;
  let lastRevision: number;
  let pathCount = 0;
  const newPath = (): string => join(folder.path, String(pathCount += 1));

  function copyOfOriginal(): string {
    const copy = newPath();
    cpSync(original, copy, { recursive: true });
    return copy;
  }

  function restore(destination: string, key: string | undefined) {
    return restoreBackup({ destination, key, at: "latest", dataPath: newPath(), nodeId: 1 });
  }

  before(async () => {
    folder = temporaryFolder();
    mkdirSync(original = newPath());
    let key = oldKey;
    const raft = await Raft.start({
      nodeId: 1,
      dataPath: newPath(),
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      clusterName: "shop",
      logger: silentLogger,
      backup: { destination: original, key: () => key, archiveKeys: true, everyMs: 2 ** 40 },
    });
    try {
      const look = () => readdirSync(original).find((name) => name.endsWith(".verified")) ?? null;
      snapshot = (await eventually({ what: "a backup", look })).replace(/verified$/, "snapshot");
      key = bothKeys;
      lastRevision = (await new KeyValueClient(raft.client).put("key", VALUE)).revision;
    } finally {
      await raft.stop();
    }
  });

  after(() => folder[Symbol.dispose]());

  it("has no plain value, and restores every write after a rotation", async () => {
    const names = readdirSync(original, { recursive: true }).map(String);
    assert.ok(names.includes("shop.encrypted"));
    for (const name of names.filter((name) => !name.endsWith(".changes"))) {
      assert.ok(!readFileSync(join(original, name)).includes(VALUE), name);
    }
    assert.ok((await restore(original, bothKeys)).index >= lastRevision);
  });

  it("fails a restore that lacks a key, and names that key", async () => {
    const [backup] = await verifyBackups({ destination: original, key: newKey });
    assert.equal(backup!.problem?.kind, "missing_key");
    const io = (await openLocation(runtime, { destination: original }))
      .open(new AbortController().signal);
    const lastChunk = (await listChunks(io, snapshot.split(".")[4]!)).at(-1)!;
    const cases = [
      [undefined, await readChunkKeyId(io, lastChunk)],
      [oldKey, await readChunkKeyId(io, lastChunk)],
      [newKey, backup!.keyId],
    ] as const;
    for (const [key, missingId] of cases) {
      const message = key === undefined ? /[0-9a-f]{8}:/ : new RegExp(`key ${missingId}:`);
      await assert.rejects(restore(original, key), { code: "refused", message });
    }
  });

  it("names the key's flag after a verification without it, and after a restore", async () => {
    const verified = await runLine(["backup", "verify", original]);
    assert.deepEqual([verified.exit, verified.errors.includes("--backup-key")], [9, true]);
    const host = new FakeHost();
    host.files.isStream = () => Promise.resolve(false);
    host.files.chunks = async function* () {
      yield new TextEncoder().encode(bothKeys);
    };
    const target = ["--data", newPath(), "--id", "1", "--backup-key", "backup.key"];
    const { exit, errors } = await runLine(["backup", "restore", original, ...target], { host });
    assert.deepEqual([exit, errors.includes("--backup-key")], [0, true], errors);
  });

  it("reads a key from a pipe only once for an export with --at", async () => {
    const host = new FakeHost();
    let readCount = 0;
    host.files.makeTemporaryDirectory = () => Promise.resolve(folder.path);
    host.files.isStream = (path?: string) => Promise.resolve(path === "/dev/fd/63");
    host.files.chunks = async function* () {
      readCount += 1;
      if (readCount === 1) yield new TextEncoder().encode(bothKeys);
    };
    const source = ["--from", original, "--at", "latest", "--backup-key", "/dev/fd/63"];
    const { errors } = await runLine(["sql", "export", newPath(), ...source], { host });
    assert.equal(readCount, 1, errors);
    // Only the decrypted backup shows that this cluster has no database.
    assert.match(errors, /SQL/);
  });

  it("selects an unverified backup without its key, instead of older data", async () => {
    const destination = copyOfOriginal();
    rmSync(join(destination, snapshot.replace(/snapshot$/, "verified")));
    const io = (await openLocation(runtime, { destination })).open(new AbortController().signal);
    const { latest } = await scanDestination(io, { clusterName: "shop", runtime });
    assert.equal(latest.kind, "backup");
  });

  it("reports a damaged backup as damaged if its key is present", async () => {
    const bytes = readFileSync(join(original, snapshot));
    const flipAt = (offset: number) => bytes.map((byte, at) => at === offset ? byte ^ 0x80 : byte);
    for (const damaged of [flipAt(25), flipAt(bytes.length - 1), bytes.subarray(0, -1)]) {
      const destination = copyOfOriginal();
      writeFileSync(join(destination, snapshot), damaged);
      const [backup] = await verifyBackups({ destination, key: bothKeys });
      assert.equal(backup!.problem?.kind, "bad_snapshot");
      await assert.rejects(restore(destination, bothKeys), { code: "bad_data" });
    }
  });

  it("has backups that the age program decrypts", { skip: needsTool("age") }, async () => {
    const [stored, plain, keyFile] = [join(original, snapshot), newPath(), newPath()];
    await assert.rejects(verifyBackup(runtime, stored), { code: "refused" });
    writeFileSync(keyFile, bothKeys);
    assert.equal(spawnSync("age", ["-d", "-i", keyFile, "-o", plain, stored]).status, 0);
    assert.ok(snapshot.includes((await verifyBackup(runtime, plain)).meta.clusterId));
  });
});
