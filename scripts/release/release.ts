/** The shared state of a release build. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { compileBinary, noticesFileOf } from "./compile_binary.ts";
import { fetchRuntime } from "./fetch_runtime.ts";
import { packFolder } from "./pack_folder.ts";
import { runTool } from "./run_tool.ts";
import { signForMacos } from "./sign_for_macos.ts";

/** The supported platforms, with the names of their Bun packages. */
export const targets = {
  "linux-x64": "bun-linux-x64",
  "linux-arm64": "bun-linux-aarch64",
  "linux-x64-musl": "bun-linux-x64-musl",
  "linux-arm64-musl": "bun-linux-aarch64-musl",
  "darwin-x64": "bun-darwin-x64",
  "darwin-arm64": "bun-darwin-aarch64",
  "windows-x64": "bun-windows-x64",
} as const;

export type Target = keyof typeof targets;

/** Writes files of one kind into the folder of the release. */
export type Maker = (release: Release) => void | Promise<void>;

/** A release being built. It caches the artifacts that several release files need. */
export class Release {
  /** The repository. */
  readonly root: string;
  /** Every file in this folder is released and listed in SHA256SUMS. */
  readonly folder: string;
  /** A temporary folder, which is removed after the build. */
  readonly scratch: string;
  /** The version, such as "0.1.0". */
  readonly version: string;
  /** The commit time. It is the only timestamp that a release file may contain. */
  readonly epochSeconds: number;
  readonly #binaries = new Map<Target, string>();
  #package: string | undefined;

  constructor(root: string, dirs: { readonly folder: string; readonly scratch: string }) {
    this.root = root;
    this.folder = dirs.folder;
    this.scratch = dirs.scratch;
    this.version = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
    this.epochSeconds = Number(
      runTool(["git", "log", "--no-show-signature", "-1", "--format=%ct"], { cwd: root }),
    );
  }

  /** Runs a program in a reproducible environment and returns its standard output. */
  run(command: readonly string[], options: { readonly cwd?: string } = {}): string {
    return runTool(command, { cwd: this.root, epochSeconds: this.epochSeconds, ...options });
  }

  /** Builds the executable for a platform on first use, and returns its path. */
  binary(target: Target): string {
    const known = this.#binaries.get(target);
    if (known !== undefined) return known;
    const folder = join(this.scratch, target);
    mkdirSync(folder);
    const file = join(folder, target.startsWith("windows") ? "raft.exe" : "raft");
    const name = targets[target];
    const runtime = fetchRuntime(name, { root: this.root, folder });
    if (!compileBinary(this.root, file, { name, runtime })) {
      throw new Error(`Cannot build the executable for ${target}`);
    }
    if (target === "darwin-x64") writeFileSync(file, signForMacos(readFileSync(file), "raft"));
    this.#binaries.set(target, file);
    return file;
  }

  npmPackage(): string {
    if (this.#package === undefined) {
      // The file name is on the last line, after the output of the lifecycle scripts.
      const printed = this.run(["npm", "pack", "--silent", "--pack-destination", this.scratch]);
      this.#package = join(this.scratch, printed.trimEnd().split("\n").at(-1) ?? "");
      // Repack the archive, because npm keeps the file modes of this checkout.
      this.run(["tar", "-xzf", this.#package, "--directory", this.scratch]);
      const { epochSeconds } = this;
      packFolder(join(this.scratch, "package"), { archive: this.#package, epochSeconds });
    }
    return this.#package;
  }

  /** The licences of everything that is bundled in an executable. */
  licenses(target: Target): string {
    return readFileSync(noticesFileOf(this.binary(target)), "utf8");
  }
}
