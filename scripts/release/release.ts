/** The description of a release, as the makers of its files are given it. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { compileBinary } from "./compile_binary.ts";
import { fetchRuntime } from "./fetch_runtime.ts";
import { packFolder } from "./pack_folder.ts";
import { runTool } from "./run_tool.ts";
import { signForMacos } from "./sign_for_macos.ts";

/** The machines that a release has executables for, with the names that Bun's packages have. */
export const targets = {
  "linux-x64": "bun-linux-x64",
  "linux-arm64": "bun-linux-aarch64",
  "linux-x64-musl": "bun-linux-x64-musl",
  "linux-arm64-musl": "bun-linux-aarch64-musl",
  "darwin-x64": "bun-darwin-x64",
  "darwin-arm64": "bun-darwin-aarch64",
  "windows-x64": "bun-windows-x64",
} as const;

/** The name of a machine, as the names of its files have it. */
export type Target = keyof typeof targets;

/** Writes files of one kind into the folder of the release. */
export type Maker = (release: Release) => void | Promise<void>;

/** A release that is being made. What is made for several of its files is made once. */
export class Release {
  /** The repository. */
  readonly root: string;
  /** Whatever lies here in the end is released, and summed. */
  readonly folder: string;
  /** For whatever is needed on the way; it is removed afterwards. */
  readonly scratch: string;
  /** The version, such as "0.1.0". */
  readonly version: string;
  /** When the commit was made: the one time that a file of the release may name. */
  readonly epochSeconds: number;
  readonly #binaries = new Map<Target, string>();
  #package: string | undefined;

  constructor(root: string, place: { readonly folder: string; readonly scratch: string }) {
    this.root = root;
    this.folder = place.folder;
    this.scratch = place.scratch;
    this.version = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
    this.epochSeconds = Number(
      runTool(["git", "log", "--no-show-signature", "-1", "--format=%ct"], { cwd: root }),
    );
  }

  /**
   * Runs a program to its end, in surroundings that are the same on every machine.
   *
   * @returns What it printed.
   */
  run(command: readonly string[], options: { readonly cwd?: string } = {}): string {
    return runTool(command, { cwd: this.root, epochSeconds: this.epochSeconds, ...options });
  }

  /** The path of the executable for a machine. */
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

  /** The path of the npm package. */
  npmPackage(): string {
    if (this.#package === undefined) {
      // What npm prints of the scripts that it runs comes before the name.
      const printed = this.run(["npm", "pack", "--silent", "--pack-destination", this.scratch]);
      this.#package = join(this.scratch, printed.trimEnd().split("\n").at(-1) ?? "");
      // npm keeps the modes that the files have in this checkout.
      this.run(["tar", "-xzf", this.#package, "--directory", this.scratch]);
      const { epochSeconds } = this;
      packFolder(join(this.scratch, "package"), { archive: this.#package, epochSeconds });
    }
    return this.#package;
  }

  /** The licences of everything that an executable has inside. */
  licenses(): string {
    const { version } = JSON.parse(
      readFileSync(join(this.root, "node_modules/bun/package.json"), "utf8"),
    );
    const file = "package/dist/package/LICENSES.txt";
    return `Bun ${version}: MIT; it links others, among them JavaScriptCore (LGPL-2)\n\n` +
      `See https://bun.com/docs/project/license\n\n${"-".repeat(80)}\n\n` +
      this.run(["tar", "-xzOf", this.npmPackage(), file]);
  }
}
