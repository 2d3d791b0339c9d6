/**
 * Real file systems that can run out of space, each in its own mount namespace.
 *
 * The namespace ends with its last process, and the kernel then releases its mounts and loop
 * devices. Each of those processes exits when its standard input closes, so nothing outlives the
 * test, even after SIGKILL. The image is in a tmpfs of the same namespace.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { needsLinux, skipReason } from "../../kit/tools.ts";
import { eventually } from "./eventually.ts";
import { OwnProcess } from "./own_process.ts";

/**
 * - `xfs` and `btrfs` are ordinary disks.
 * - `quota` is a btrfs subvolume without copy-on-write, which behaves like a quota on ext4 or XFS.
 * - `thin` is XFS on a sparse image. If its pool is full, the write-back of a new block fails.
 */
export type VolumeKind = "xfs" | "btrfs" | "quota" | "thin";

/** XFS needs at least 300 MiB. */
const VOLUME_MEBIBYTES = 512;
const QUOTA_MEBIBYTES = 128;
const SECTOR_BYTES = 512;

const formatWith = (type: string): string =>
  `mkfs.${type} -q pool/image; mount -o loop pool/image disk`;

/** Each script creates `disk/data`, in which the nodes have their directories. */
const SET_UP: Readonly<Record<VolumeKind, string>> = {
  xfs: `${formatWith("xfs")}; mkdir disk/data`,
  thin: `${formatWith("xfs")}; mkdir disk/data`,
  btrfs: `${formatWith("btrfs")}; mkdir disk/data`,
  quota: `${formatWith("btrfs")}; btrfs quota enable disk; btrfs subvolume create disk/data
    btrfs qgroup limit ${QUOTA_MEBIBYTES}M disk/data; chattr +C disk/data`,
};

export class PrivateVolume {
  readonly kind: VolumeKind;
  readonly #folder: string;
  readonly #holder: OwnProcess;

  private constructor(kind: VolumeKind, folder: string) {
    this.kind = kind;
    this.#folder = folder;
    this.#holder = new OwnProcess({
      command: ["unshare", "--mount", "--propagation", "private", "cat"],
    });
  }

  /** Mounts a new volume below `folder`. It is visible only to commands that start with `prefix`. */
  static async mount(kind: VolumeKind, folder: string): Promise<PrivateVolume> {
    const volume = new PrivateVolume(kind, folder);
    try {
      await volume.#awaitNamespace();
      volume.run(`mkdir pool disk; mount -t tmpfs -o size=${VOLUME_MEBIBYTES + 1}m none pool
        truncate -s ${VOLUME_MEBIBYTES}M pool/image; ${SET_UP[kind]}`);
      return volume;
    } catch (error) {
      await volume.release();
      throw error;
    }
  }

  /** The command that runs another command in the volume's namespace. */
  get prefix(): string[] {
    return ["nsenter", "--target", String(this.#holder.pid), "--mount"];
  }

  /** The folder for the nodes' directories. */
  get path(): string {
    return join(this.#folder, "disk", "data");
  }

  /** Runs a shell script in the namespace, and returns its output. */
  run(script: string): string {
    const [program, ...args] = [...this.prefix, "sh", "-ec", `cd "$0"; ${script}`, this.#folder];
    const { status, stdout, stderr } = spawnSync(program!, args, { encoding: "utf8" });
    assert.equal(status, 0, `${script}: ${stderr}`);
    return stdout;
  }

  /** Takes all remaining space of the disk, the quota or the pool. */
  fill(): void {
    // Preallocation is fast. Each loop ends when the space runs out, so its error is expected.
    this.run(`touch ${this.#ballast}
      for step in 64M 8M 1M 128K 16K 4K; do
        while fallocate -o $(stat -c %s ${this.#ballast}) -l $step ${this.#ballast}; do :; done
      done`);
  }

  /** Undoes `fill`. btrfs returns the space only after a sync. */
  free(): void {
    this.run(`rm ${this.#ballast}; sync -f disk || true`);
  }

  /** Drops the clean pages of the nodes' files from the cache, as the kernel does under pressure. */
  evict(): void {
    // A running node can delete a file at any time.
    this.run("find disk/data -type f -exec dd if={} iflag=nocache count=0 status=none \\; || true");
  }

  /**
   * Gives every block of a thin volume its space in the pool, except the blocks into which these
   * files will grow. After `fill`, only the write-back of their new pages fails.
   */
  provisionExceptGrowthOf(paths: readonly string[]): void {
    this.run(`fallocate -l ${VOLUME_MEBIBYTES}M pool/image`);
    for (const path of paths) {
      const map = this.run(`fallocate --keep-size -l 16M "${path}"; xfs_bmap -vp "${path}"`);
      // The flag 010000 marks an extent that is allocated but not yet written.
      const unwritten = [...map.matchAll(/: +(\d+)\.\.(\d+) .* 01\d{4}$/gm)];
      assert.ok(unwritten.length > 0, map);
      for (const [, first, last] of unwritten) {
        const offset = Number(first) * SECTOR_BYTES;
        const bytes = (Number(last) + 1) * SECTOR_BYTES - offset;
        this.run(`fallocate --punch-hole -o ${offset} -l ${bytes} pool/image`);
      }
    }
  }

  /** The volume disappears as soon as the nodes on it have exited too. */
  release(): Promise<void> {
    return this.#holder.kill();
  }

  get #ballast(): string {
    return this.kind === "thin" ? "pool/ballast" : "disk/data/ballast";
  }

  /** Until `cat` runs, the process may still be in the machine's namespace. */
  async #awaitNamespace(): Promise<void> {
    const { output } = this.#holder;
    this.#holder.write("ready\n");
    await eventually({
      what: "a mount namespace",
      look: () => {
        assert.ok(this.#holder.isRunning, Buffer.concat(output.stderr).toString());
        return output.stdout.length > 0 || null;
      },
    });
  }
}

/** The reason to skip the tests on this kind of volume, or false. */
export function volumeSkip(kind: VolumeKind): string | false {
  const isXfs = kind === "xfs" || kind === "thin";
  const programs = isXfs ? ["mkfs.xfs", "xfs_bmap"] : ["mkfs.btrfs", "btrfs", "chattr"];
  const missing = needsLinux("unshare", "nsenter", "fallocate", "mount", ...programs);
  if (missing !== false) return missing;
  // Only a mount shows whether the kernel can load the driver of the file system.
  const script = `mount -t tmpfs none "$0"; cd "$0"; mkdir pool disk
    truncate -s ${VOLUME_MEBIBYTES}M pool/image; ${formatWith(isXfs ? "xfs" : "btrfs")}`;
  const command = ["--mount", "--propagation", "private", "sh", "-ec", script, tmpdir()];
  return spawnSync("unshare", command).status !== 0 && skipReason("a mount of XFS or btrfs");
}
