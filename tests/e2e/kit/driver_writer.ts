/**
 * An application that writes transactions on one connection of a libSQL driver. The program is
 * tests/testdata/orms/write_transactions.mjs.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./eventually.ts";
import type { OwnProcess } from "./own_process.ts";
import { startRaft } from "./run_raft.ts";
import type { SqlCluster } from "./sql_cluster.ts";

const ROWS_PER_TRANSACTION = 3;
const LINES_SHOWN_MAX = 8;

export class DriverWriter {
  readonly driver: string;
  readonly #pausePath: string;
  readonly #process: OwnProcess;

  /** `folder` is a copy of tests/testdata/orms in which the packages are installed. */
  constructor(driver: string, { folder, url }: { readonly folder: string; readonly url: string }) {
    this.driver = driver;
    this.#pausePath = join(folder, `${encodeURIComponent(driver)}.pause`);
    const environment = { DATABASE_URL: url, PAUSE_FILE: this.#pausePath };
    const command = ["node", "write_transactions.mjs"];
    this.#process = startRaft([driver], { command, folder, environment });
  }

  static async createTable(cluster: SqlCluster): Promise<void> {
    // Without a key, a statement that runs twice leaves an extra row.
    await cluster.execute("CREATE TABLE parts (driver TEXT, number INTEGER, part INTEGER)");
  }

  /** Waits until a transaction commits that began after this call. */
  async commitsAgain(): Promise<void> {
    await this.#waitFor("committed", this.#numbersOf("committed").length + 2);
  }

  /** Runs `fault` while a transaction is open and has inserted one row. Returns its number. */
  async interrupt(fault: () => Promise<void>): Promise<number> {
    const count = this.#numbersOf("paused").length + 1;
    writeFileSync(this.#pausePath, "");
    await this.#waitFor("paused", count);
    await fault();
    rmSync(this.#pausePath);
    return this.#numbersOf("paused").at(-1)!;
  }

  hasFailed(number: number): boolean {
    return this.#numbersOf("failed").includes(number);
  }

  stop(): Promise<void> {
    return this.#process.kill();
  }

  /** Asserts that each acknowledged transaction is stored, and that none is partly stored. */
  async assertStored(cluster: SqlCluster): Promise<ReadonlySet<number>> {
    const acknowledged = this.#numbersOf("committed");
    const transactions = await cluster.execute(
      `SELECT number, count(*), count(DISTINCT part) FROM parts
       WHERE driver = '${this.driver}' GROUP BY number`,
    );
    const incomplete = transactions.filter(([, ...counts]) =>
      counts.some((count) => Number(count) !== ROWS_PER_TRANSACTION)
    );
    assert.deepEqual(incomplete, [], `${this.driver} has partly stored transactions`);
    const stored = new Set(transactions.map(([number]) => Number(number)));
    const lost = acknowledged.filter((number) => !stored.has(number));
    assert.deepEqual(lost, [], `${this.driver} has lost acknowledged transactions`);
    return stored;
  }

  /** The complete lines that the program has printed. */
  get #lines(): string[] {
    return Buffer.concat(this.#process.output.stdout).toString().split("\n").slice(0, -1);
  }

  #numbersOf(event: "committed" | "failed" | "paused"): number[] {
    const lines = this.#lines.filter((line) => line.startsWith(`${event} `));
    return lines.map((line) => Number(line.split(" ")[1]));
  }

  async #waitFor(event: "committed" | "paused", count: number): Promise<void> {
    const look = async (): Promise<true | null> => {
      if (this.#process.isRunning) return this.#numbersOf(event).length >= count || null;
      await this.#process.ended;
      const stderr = Buffer.concat(this.#process.output.stderr).toString();
      const lines = [`${this.driver} has exited:`, ...this.#lines.slice(-LINES_SHOWN_MAX), stderr];
      assert.fail(lines.join("\n"));
    };
    await eventually({ what: `${this.driver} to report "${event}"`, look });
  }
}
