/** The workload of the SQL store: growth, large changes, and shrinks that may be interrupted. */
import { ByteSource } from "../../src/core/state_machine/byte_source.ts";
import { streamChunkCopies } from "../../src/core/state_machine/machine_reuse.ts";
import { createCallSender, deliverCall } from "../../src/server/sql/send_call.ts";
import { SqlWithKeys } from "../../src/server/sql/sql_with_keys.ts";
import { capacityOf, changePagesMax } from "../../src/stores/sql/leader/database_capacity.ts";
import { emptyDatabase } from "../../src/stores/sql/pages/database_header.ts";
import { decodeFailure } from "../../src/stores/sql/protocol/sql_call.ts";
import { DEFAULT_SQL_LIMITS, PAGE_BYTES } from "../../src/stores/sql/protocol/sql_limits.ts";
import { sqlFailure } from "../../src/cli/commands/sql/sql_failure.ts";
import { uploadDatabase } from "../../src/cli/commands/sql/database/upload_database.ts";
import { pipelineOf, replyOf, StandIn } from "../stores/sql/simulation/stand_in.ts";
import { planUpdate, withCounts } from "./bulk_statements.ts";
import type { Server, SmallCluster } from "./small_cluster.ts";
import { type Workload, type Write, WRITE_BYTES } from "./workload.ts";

const WRITE_PAGES = WRITE_BYTES / PAGE_BYTES;
/** A page with so few bytes hardly lengthens the log. */
const SPARSE_BYTES = 16;

export class SqlWorkload implements Workload {
  repeatShrink: Write | null = null;
  readonly #cluster: SmallCluster;
  readonly #pagesMax: number;
  readonly #bytesPerPage: number;
  #stamp = 0;

  readonly writes = {
    largeUpdate: () => this.#run("rows", this.#largestChange(), 0),
    largeZeroblob: () => this.#run("grow", this.#largestChange(), SPARSE_BYTES, this.#pagesMax),
    vacuum: () => this.#shrink(() => this.#run("vacuum")),
    import: () => this.#shrink((pageCount) => this.#import(pageCount, 1)),
    reload: () => this.#reload(),
  };

  readonly interruptions = {
    interruptedVacuum: () => this.#shrink(() => this.#interruptVacuum()),
    cancelledImport: () => this.#shrink((pageCount) => this.#import(pageCount, this.#share())),
    cancelledLargeImport: () => this.#cancelLargeImport(),
  };

  constructor(cluster: SmallCluster) {
    this.#cluster = cluster;
    const { prng, diskBytes } = cluster;
    // A node does not count its smallest files, and reports its disk only to within 0.1%.
    const limitBytes = capacityOf(0.998 * diskBytes);
    this.#pagesMax = Math.floor(prng.pick([0.8, 0.99, 1, 1]) * limitBytes / PAGE_BYTES);
    this.#bytesPerPage = prng.chance(0.4) ? SPARSE_BYTES : PAGE_BYTES;
    cluster.createMachine = (runtime) => {
      const standIn = new StandIn(runtime);
      standIn.planUpdate = planUpdate;
      return new SqlWithKeys(standIn.start, DEFAULT_SQL_LIMITS);
    };
  }

  get #machine(): SqlWithKeys | null {
    return this.#cluster.leader.machine as SqlWithKeys | null;
  }

  get #pageCount(): number {
    return (this.#machine?.databaseBytes ?? 0) / PAGE_BYTES;
  }

  get fullness(): number {
    return (this.#machine?.usedBytes ?? 0) / PAGE_BYTES / this.#pagesMax;
  }

  prepare(): Promise<unknown> {
    return this.#run("grow", WRITE_PAGES, PAGE_BYTES, this.#pagesMax);
  }

  grow(): Promise<string | null> {
    return this.#run("grow", WRITE_PAGES, this.#bytesPerPage, this.#pagesMax);
  }

  update(): Promise<string | null> {
    return this.#run("rows", WRITE_PAGES, this.#cluster.prng.range(0, this.#pagesMax));
  }

  delete(): Promise<string | null> {
    return this.#run("delete", Math.max(WRITE_PAGES, Math.floor(this.#pagesMax / 3)));
  }

  /** The pages of an incomplete change are in the journal, and in the next snapshot. */
  neededBytes({ machine }: Server): number {
    const { databaseVersion, databaseBytes } = machine as SqlWithKeys;
    if (databaseVersion < 0) return 0;
    return 2 * (databaseBytes + (machine as SqlWithKeys).files.state.stagedPages.size * PAGE_BYTES);
  }

  #share(): number {
    return this.#cluster.prng.pick([0.1, 0.5, 0.9]);
  }

  #largestChange(): number {
    const counts = { before: this.#pageCount, after: this.#pageCount };
    return Math.floor(0.95 * changePagesMax(this.#cluster.diskBytes, counts));
  }

  /** Deletes rows until the leader allows a shrink, and then runs it. */
  async #shrink(run: (pageCount: number) => Promise<string | null>): Promise<string | null> {
    const { diskBytes, prng } = this.#cluster;
    const before = this.#pageCount;
    let after = before - 1;
    while (after > changePagesMax(diskBytes, { before, after })) after -= 1;
    after = Math.max(3, Math.floor(after * prng.pick([0.3, 0.95])));
    const deletionFailure = await this.#run("delete", after);
    if (deletionFailure !== null) return deletionFailure;
    const shrink = async (attempt: Write) => {
      const failure = await attempt();
      if (failure !== null) return failure;
      this.repeatShrink = null;
      // The followers may still be applying the shrink.
      await this.#cluster.pause(1_000);
      return null;
    };
    this.repeatShrink = () => shrink(() => this.#run("vacuum"));
    return await shrink(() => run(after));
  }

  /** Drops all tables, and imports a database of the largest size. */
  async #reload(): Promise<string | null> {
    return await this.#run("delete", 1) ?? await this.#run("vacuum") ??
      await this.#import(this.#pagesMax, 1);
  }

  async #interruptVacuum(): Promise<string | null> {
    const cluster = this.#cluster;
    const machine = this.#machine!;
    const stagedMin = this.#share() * machine.usedBytes / PAGE_BYTES;
    const client = new AbortController();
    let isDone = false;
    const vacuum = this.#send("UPDATE vacuum 1", client.signal).finally(() => isDone = true);
    while (!isDone && machine.files.state.stagedPages.size < stagedMin) await cluster.pause(1);
    // The client repeats the statement by itself, unless it has gone too.
    if (cluster.prng.chance(0.7)) client.abort();
    await cluster.restart(cluster.leader, "kill");
    return await vacuum;
  }

  /** The leader limits an import by the disks of a quorum, so a smaller disk could not hold it. */
  async #cancelLargeImport(): Promise<void> {
    const { servers, diskBytes } = this.#cluster;
    const large = servers.filter(({ host }) => host.disk.faults.capacityBytes > diskBytes);
    if (2 * large.length > servers.length) return;
    await this.#import(Math.max(this.#pagesMax, this.#pageCount), this.#share());
  }

  /** Cancels the import after this share of the file. */
  async #import(pageCount: number, share: number): Promise<string | null> {
    const { client, runtime } = this.#cluster;
    const bytes = new Uint8Array(pageCount * PAGE_BYTES);
    const stamp = this.#nextStamp();
    for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
      bytes.fill(stamp, at, at + this.#bytesPerPage);
    }
    bytes.set(withCounts(emptyDatabase(), pageCount, pageCount));
    let sentBytes = 0;
    const send = async (call: Uint8Array) => {
      sentBytes += call.length;
      if (share < 1 && sentBytes > share * bytes.length) throw new Error("cancelled");
      const reply = await deliverCall(createCallSender(client, {}), call);
      const failure = decodeFailure(reply);
      if (failure !== null) throw sqlFailure(failure);
      return reply;
    };
    const upload = { runtime, pageCount, replaces: true, progress: () => {}, send };
    const failure = await uploadDatabase(new ByteSource(streamChunkCopies([bytes])), upload)
      .then(() => null, (error) => error.message);
    // The chunks in flight still arrive.
    await this.#cluster.pause(1_000);
    return failure;
  }

  #nextStamp(): number {
    return 1 + this.#stamp++ % 255;
  }

  #run(kind: string, ...numbers: number[]): Promise<string | null> {
    return this.#send(["UPDATE", kind, this.#nextStamp(), ...numbers].join(" "));
  }

  async #send(sql: string, signal?: AbortSignal): Promise<string | null> {
    const sender = createCallSender(this.#cluster.client, {});
    const reply = await deliverCall(sender, pipelineOf([sql, "close"]), signal);
    const failure = decodeFailure(reply)?.message ?? replyOf(reply).results?.[0]?.error?.code ??
      null;
    this.#cluster.trace(`${sql}: ${failure ?? "done"}`);
    return failure;
  }
}
