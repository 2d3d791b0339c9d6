/**
 * Reads compose.yaml and the Containerfiles of the repository.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";

export interface ComposeService {
  readonly entrypoint?: readonly string[];
  readonly "depends_on"?: Readonly<Record<string, { readonly condition: string }>>;
  readonly environment?: Readonly<Record<string, string>>;
  /** Each has the form `HOST:PUBLISHED:TARGET`. */
  readonly ports?: readonly string[];
  /** Each has the form `NAME:PATH` or `NAME:PATH:ro`. */
  readonly volumes: readonly string[];
  readonly healthcheck: { readonly test?: readonly string[] };
}

interface ComposeFile {
  readonly name: string;
  readonly services: Readonly<Record<string, ComposeService>>;
}

function read(path: string): string {
  return readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
}

/** Replaces each `${NAME:-DEFAULT}` from the environment, as Compose does. */
export function readComposeFile(): ComposeFile {
  const { Bun } = globalThis as unknown as { Bun: { YAML: { parse(text: string): ComposeFile } } };
  const text = read("compose.yaml")
    .replace(/\$\{(\w+):-(\w*)\}/g, (_, name, fallback) => process.env[name] || fallback);
  return Bun.YAML.parse(text);
}

/** Returns the instructions of all stages, each as one line. */
export function allInstructions(path: string): string[] {
  return read(path).replaceAll("\\\n", "").split("\n").filter((line) => /^\w/.test(line));
}

/** Returns the instructions of the last stage, which defines the image. */
export function imageInstructions(path: string): string[] {
  const lines = allInstructions(path);
  return lines.slice(lines.findLastIndex((line) => line.startsWith("FROM ")));
}
