/** Runs `raft sql` against a node with real SQLite processes. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { detectRuntime, Raft, UnknownOutcomeError } from "../../../../mod.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import type { LineEditorOptions } from "../../../../src/base/runtime/process.ts";
import { loadSqlite, type NativeDatabase } from "../../../../src/adapters/process/node_sqlite.ts";
import { SystemUserFiles } from "../../../../src/cli/host/system_user_files.ts";
import { sendCall } from "../../../../src/client/proposer.ts";
import { decodeNotRun, decodeQuestion } from "../../../../src/stores/sql/protocol/stamp.ts";
import { sqlStore } from "../../../../src/server/sql/mod.ts";
import { connectCluster } from "../../../../src/cli/cluster_client.ts";
import "../../../kit/current_sqlite.ts";
import { CallObserver } from "../../../server/sql/call_observer.ts";
import type { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { runLine, type World } from "../../run_line.ts";

const sqlite = loadSqlite();
export const open = (path: string): NativeDatabase => new sqlite!.DatabaseSync(path, {});
export const newHost = (): FakeHost =>
  Object.assign(new FakeHost(), { files: new SystemUserFiles() });

export class Bench {
  readonly folder = fs.mkdtempSync(join(tmpdir(), "raft-sql-"));
  address = "";
  callCount = 0;
  replyBytes = 0;
  lostWord = "LOST";
  /** If false, the question about a lost reply fails. */
  answersQuestions = false;
  /** If false, the node ignores the fields that extend Hrana. */
  hasExtensions = true;
  readonly calls = new CallObserver();

  /** The reply to a call that contains `lostWord` is lost. */
  async run(
    words: string[],
    host: FakeHost = newHost(),
    world: Pick<World, "signal" | "runtime"> = {},
  ): ReturnType<typeof runLine> {
    const cluster = await connectCluster({
      runtime: await detectRuntime(),
      endpoints: [this.address],
    });
    const send = cluster[sendCall].bind(cluster);
    cluster[sendCall] = async (call, options) => {
      if (decodeQuestion(call) && !this.answersQuestions) throw new Error("The question failed");
      if (!this.hasExtensions) {
        const text = new TextDecoder().decode(call).replace(
          /"(may_pause|packed_args)"/g,
          '"other"',
        );
        call = new TextEncoder().encode(text);
      }
      const reply = await send(call, options);
      if (decodeNotRun(reply) !== null) return reply;
      this.callCount += 1;
      this.replyBytes += reply.length;
      // A stamp has random letters, so it can contain the word by chance.
      const withoutStamp = new TextDecoder().decode(call).replace(/"stamp":"[^"]*"/, "");
      if (!withoutStamp.includes(this.lostWord)) return reply;
      // Release the write lock, as a change of leader would.
      const { baton } = JSON.parse(new TextDecoder().decode(reply));
      await send(
        new TextEncoder().encode(JSON.stringify({ baton, requests: [{ type: "close" }] })),
        {},
      );
      throw new UnknownOutcomeError("The test dropped the reply");
    };
    host.environment = {
      RAFT_TIMEOUT: "1m",
      RAFT_S3_ACCESS_KEY_ID: "id",
      RAFT_S3_SECRET_ACCESS_KEY: "secret",
    };
    return await runLine(words, { host, cluster: cluster as unknown as FakeCluster, ...world })
      .finally(() => cluster.close());
  }

  async sql(...words: string[]): Promise<string> {
    const { exit, output, errors } = await this.run(["sql", ...words]);
    assert.equal(exit, 0, errors);
    return output;
  }

  /** Returns the exit code, and the line number if the error has one. */
  async failure(...words: string[]): Promise<number[]> {
    const { exit, errors } = await this.run(["sql", ...words]);
    return [exit, ...(/line (\d+):/.exec(errors)?.slice(1).map(Number) ?? [])];
  }

  /** Pastes each input after a prompt has appeared. Returns the prompts and the output. */
  async type(...inputs: string[]): Promise<{ prompts: string[]; output: string }> {
    const host = newHost();
    const prompts: string[] = [];
    host.standardInput.isTerminal = true;
    host.openLineEditor = (editor: LineEditorOptions) =>
      Promise.resolve({
        close: () => {},
        prompt: () => {
          prompts.push(editor.prompt.trim());
          if (inputs.length === 0) editor.onClose();
          else inputs.shift()!.split("\n").forEach(editor.onLine);
        },
      });
    return { prompts, output: (await this.run(["sql"], host)).output };
  }
}

export function test(title: string, body: (bench: Bench) => Promise<void>): void {
  it(title, { skip: sqlite === null && "needs node:sqlite", timeout: 120_000 }, async () => {
    const bench = new Bench();
    const raft = await Raft.start({
      nodeId: 1,
      dataPath: join(bench.folder, "data"),
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      stateMachine: bench.calls.observe(sqlStore()),
      logger: silentLogger,
      segmentBytes: 256 * 1024,
    });
    try {
      bench.address = raft.address;
      await bench.sql("CREATE TABLE t (a UNIQUE)");
      await body(bench);
    } finally {
      await raft.stop();
      fs.rmSync(bench.folder, { recursive: true });
    }
  });
}
