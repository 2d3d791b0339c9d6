import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { repositoryRoot } from "../repository.ts";

const folder = join(repositoryRoot, "tmp", "against");
/** Debian packages install the sources of Go libraries here. */
const GOPATH = "/usr/share/gocode";

/** A Go program in `NAME/main.go` next to this file, built against Debian's Go libraries. */
export class GoProgram {
  /** The path of the built executable. */
  readonly path: string;
  readonly #source: string;
  readonly #packages: string;

  /** `packages` lists the Debian packages that the build needs. */
  constructor({ name, packages }: { readonly name: string; readonly packages: string }) {
    this.path = join(folder, name);
    this.#source = join(repositoryRoot, "scripts", "bench", "against", name, "main.go");
    this.#packages = packages;
  }

  /** Returns an error message, or null on success. */
  build(): string | null {
    mkdirSync(folder, { recursive: true });
    const { error, status, stderr } = spawnSync("go", ["build", "-o", this.path, this.#source], {
      encoding: "utf8",
      env: { ...process.env, GO111MODULE: "off", GOPATH },
    });
    if (error === undefined && status === 0) return null;
    return `cannot build it: ${error?.message ?? stderr}\napt-get install ${this.#packages}`;
  }
}
