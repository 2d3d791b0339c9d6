/**
 * One round of measure_recovery.ts for one binary: two restores, the recovery of three voters, and
 * two scheduled backups.
 *
 * @module
 */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TestNode } from "../../../../tests/e2e/kit/test_node.ts";
import type { Figures } from "../../figures.ts";
import { processorSeconds } from "../../processes.ts";
import type { Meter } from "./meter.ts";
import { runBatch } from "./run_batch.ts";
import type { Servers } from "./servers.ts";

export interface BackupKind {
  readonly name: "plain" | "encrypted";
  /** The destination that has the backup to restore. */
  readonly source: string;
  readonly keyFlags: readonly string[];
}

export class Recovery {
  readonly #figures: Record<string, number> = {};
  readonly #servers: Servers;
  readonly #meter: Meter;
  readonly #settings: { readonly folder: string; readonly perSecond: number };

  constructor(servers: Servers, meter: Meter, settings: { folder: string; perSecond: number }) {
    this.#servers = servers;
    this.#meter = meter;
    this.#settings = settings;
  }

  async run(plain: BackupKind, encrypted: BackupKind): Promise<Figures> {
    const first = await this.#servers.create();
    // Both restores create the same data, so only one of them is started.
    await this.#restore(first, plain);
    rmSync(first.dataPath, { recursive: true });
    await this.#restore(first, encrypted);
    const startSeconds = await this.#start(first);
    const joiners = new Map<BackupKind, TestNode>();
    for (const kind of [plain, encrypted]) joiners.set(kind, await this.#servers.create());
    const joinSeconds = await this.#join(first, joiners);
    for (const [kind, node] of joiners) {
      const querySeconds = this.#figures[`${kind.name} restore, s`]! + startSeconds;
      this.#figures[`${kind.name}: until the first query, s`] = querySeconds;
      this.#figures[`${kind.name}: until three voters, s`] = querySeconds + joinSeconds;
      await this.#backUp(node, kind);
    }
    return this.#figures;
  }

  async #restore({ dataPath, id }: TestNode, kind: BackupKind): Promise<void> {
    const title = `${kind.name} restore`;
    const flags = ["--data", dataPath, "--id", `${id}`, ...kind.keyFlags];
    const work = (): Promise<void> =>
      this.#servers.raft("backup", "restore", kind.source, ...flags);
    const used = await this.#meter.measure({ title, work, isContinued: true });
    this.#figures[`${title}, s`] = used.seconds;
    this.#figures[`${title}, CPU s`] = used.commandSeconds;
    this.#figures[`${title}, peak MiB`] = used.commandMiB;
  }

  async #start(node: TestNode): Promise<number> {
    const servers = this.#servers;
    const hasRow = async (): Promise<boolean> =>
      (await runBatch(servers.apiOf(node), ["SELECT id FROM documents LIMIT 1"])).length === 1;
    const work = async (): Promise<void> => {
      servers.start(node);
      await servers.until("the first query", hasRow);
    };
    const used = await this.#meter.measure({ title: "first start", work, isContinued: true });
    this.#figures["first start, CPU s"] = used.nodeSeconds;
    return used.seconds;
  }

  /** Each new server has its own empty destination, so it takes a backup as soon as it leads. */
  async #join(first: TestNode, joiners: ReadonlyMap<BackupKind, TestNode>): Promise<number> {
    const work = async (): Promise<void> => {
      for (const [{ name, keyFlags }, node] of joiners) {
        const destination = join(this.#settings.folder, name);
        mkdirSync(destination);
        this.#servers.start(node, ["--join", first.address, "--backup", destination, ...keyFlags]);
      }
      await this.#servers.threeHealthyVoters();
    };
    const used = await this.#meter.measure({ title: "two joins", work });
    this.#figures["two joins, CPU s"] = used.nodeSeconds;
    return used.seconds;
  }

  async #backUp(node: TestNode, { name }: BackupKind): Promise<void> {
    const servers = this.#servers;
    const { folder, perSecond } = this.#settings;
    const title = `${name} backup`;
    const isVerified = async (): Promise<boolean> =>
      readdirSync(join(folder, name)).some((file) => file.endsWith(".verified"));
    const sql = "INSERT INTO visits VALUES (:number)";
    assert(!await isVerified(), "An unplanned election has started the backup early");
    await servers.client.transferLeadership({ target: node.id });
    const secondsBefore = processorSeconds(node.process.pid)!;
    const used = await this.#meter.measure({
      title,
      clients: { writer: { api: servers.apiOf(node), sql, perSecond } },
      isContinued: true,
      work: () => servers.until("the backup", isVerified),
    });
    this.#figures[`${title}, s`] = used.seconds;
    this.#figures[`${title}, leader's CPU s`] = processorSeconds(node.process.pid)! - secondsBefore;
    this.#figures[`${title}, peak MiB`] = used.processMiB;
    this.#figures[`${title}, writes' p99 ms`] = used.writeP99Ms;
  }
}
