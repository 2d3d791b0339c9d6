/** Runs CLI commands on virtual time. All machines mount the same disk at /backups. */
import assert from "node:assert/strict";
import {
  type Backup,
  backupsInListing,
} from "../../../src/server/backup/destination/backup_names.ts";
import type { FileSystem } from "../../../src/base/runtime/runtime.ts";
import type { SimulatedMachine } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import type { RunningLine } from "../../cli/line_world.ts";
import { nodeAddress, NodeLines } from "../../cli/node_lines.ts";
import { loadSupervisor } from "../../../src/server/library/optional_parts.ts";

await loadSupervisor();

export const SHARE = "/backups";
export const IDS: readonly number[] = [1, 2, 3];
export const PEERS = `--peers ${IDS.map((id) => `${id}=${nodeAddress(id)}`).join(",")}`;

export class BackupWorld extends NodeLines {
  readonly store: SimulatedMachine = this.world.addMachine("store");
  readonly storeFiles: FileSystem = this.store.boot().files;

  /** Creates a world with an empty backup destination. */
  static async create(seed: number): Promise<BackupWorld> {
    const world = new BackupWorld(seed);
    await world.settle(world.storeFiles.makeDirectory(SHARE));
    return world;
  }

  override start(line: string | readonly string[], given?: SimulatedMachine): RunningLine {
    const machine = given ?? this.world.addMachine(`typed-${this.world.machines.length}`);
    const { boot } = Object.getPrototypeOf(machine) as SimulatedMachine;
    machine.boot = () => {
      const runtime = boot.call(machine);
      const shared = this.store.disk.mount(runtime.process);
      const files = new Proxy(runtime.files, {
        get: (own, key) =>
          key in own
            ? (path: string, ...rest: unknown[]) =>
              Reflect.get(path.startsWith(SHARE) ? shared : own, key)(path, ...rest)
            : undefined,
      });
      return Object.assign(runtime, { files });
    };
    return super.start(line, machine);
  }

  get names(): string[] {
    return this.store.disk.list(SHARE);
  }

  /** The verified backups, oldest first. */
  get backups(): Backup[] {
    return backupsInListing(this.names.map((name) => ({ name, bytes: 0 })))
      .filter(({ isVerified }) => isVerified);
  }

  /** Runs until a new verified backup appears. */
  async nextBackup(): Promise<void> {
    const last = this.backups.at(-1)?.number ?? 0;
    for (let steps = 0; (this.backups.at(-1)?.number ?? 0) === last; steps += 1) {
      assert.ok(steps < 600, "no new backup");
      await this.pass(100);
    }
  }

  /** Starts three nodes and waits until all are voters. */
  async startAll(flags: string): Promise<RunningLine[]> {
    const lines = IDS.map((id) => this.startNode(id, `${PEERS} ${flags}`));
    await this.document("wait healthy --voters 3 --timeout 25s");
    return lines;
  }

  /** Replaces the destination with an empty folder. Returns a function that undoes this. */
  async unmount(): Promise<() => Promise<void>> {
    const { storeFiles: files } = this;
    const move = async (from: string, to: string): Promise<void> => {
      await files.makeDirectory(to);
      for (const name of await files.readDirectory(from)) {
        await files.rename(`${from}/${name}`, `${to}/${name}`);
      }
    };
    await this.settle(move(SHARE, "/share"));
    return () => this.settle(move(SHARE, "/hidden").then(() => move("/share", SHARE)));
  }

  stopAll(): void {
    for (const id of IDS.filter((id) => this.isUp(id))) this.stopNode(id);
  }
}
