/**
 * A page of the manual for one task, done as it says: scripts that name themselves in their second
 * line are written to files, and each command prints what the page shows.
 *
 * @module
 */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { eventually } from "./eventually.ts";
import { describeAnswer, patientVariables, raftCommand, runRaft } from "./run_raft.ts";
import { masked, readTranscript, type Step } from "./transcript.ts";

const DOCS = join(dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url))))), "docs");
const BLOCK = /^```(\w+)\n([^]*?)^```$/gm;
const SCRIPT = /^#!.*\n# ([\w.]+):/;

/**
 * `raft` as the pages call it. Who holds a lock loses it where the machine stands still for its
 * time to live: so that is an hour here.
 */
const RAFT = `#!/bin/sh
case "$1 $3" in
  "lock --" | "elect --value") verb=$1 name=$2; shift 2; set -- "$verb" "$name" --ttl 1h "$@" ;;
esac
exec ${raftCommand.join(" ")} "$@"
`;

/** `date` for pages that ask which day it is: midnight comes between no two commands. */
const DATE = `#!/bin/sh
[ "$*" = +%F ] && exec echo 2026-01-31
PATH=\${PATH#*:} exec date "$@"
`;

/** What tells of the whole cluster at one moment: who stands still then is missed there. */
const STATE = /^raft (?:health|status)\b/;

/** How a page is done. */
export interface PageOptions {
  /** An empty folder, in which the commands run. */
  readonly folder: string;
  readonly endpoints: readonly string[];
  /** Does what the page has people do on other machines, where it shows commands without output. */
  readonly elsewhere?: () => Promise<void>;
  /** Runs in place of `ssh`, with the arguments of that. */
  readonly ssh?: string;
  readonly variables?: Readonly<Record<string, string>>;
}

/** Writes a program. */
function writeProgram(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o755 });
}

/** The language and the text of each block. */
function blocksOf(page: string): { readonly language: string; readonly text: string }[] {
  return [...readFileSync(join(DOCS, page), "utf8").matchAll(BLOCK)]
    .map(([, language = "", text = ""]) => ({ language, text }));
}

/** Writes the scripts of all pages, for they use those of others. */
function writeScripts(folder: string): void {
  for (const page of readdirSync(DOCS).filter((name) => name.endsWith(".md"))) {
    for (const { text } of blocksOf(page)) {
      const name = SCRIPT.exec(text)?.[1];
      if (name !== undefined) writeProgram(join(folder, name), text);
    }
  }
}

/** Does what the page with this name in `docs/` says. */
export async function followPage(page: string, options: PageOptions): Promise<void> {
  const { folder, endpoints, elsewhere = async () => {}, ssh = "exit 1", variables } = options;
  const programs = join(folder, "bin");
  writeProgram(join(programs, "raft"), RAFT);
  writeProgram(join(programs, "date"), DATE);
  writeProgram(join(programs, "ssh"), `#!/bin/sh\n${ssh}\n`);
  writeScripts(folder);
  const environment = {
    PATH: `${programs}:${process.env["PATH"]}`,
    RAFT_ENDPOINTS: endpoints.join(","),
    ...patientVariables,
    ...variables,
  };
  const run = async ({ command, output }: Step): Promise<void> => {
    const words = ["-c", `exec 2>&1; ${command}`];
    const look = async () => {
      const answer = await runRaft(words, { command: ["sh"], folder, environment });
      const isAwaited = STATE.test(command) && masked(answer.stdout) !== masked(output);
      return isAwaited ? null : answer;
    };
    const answer = await eventually({ what: `"${command}" to print\n${output}`, look });
    assert.equal(masked(answer.stdout), masked(output), describeAnswer(answer));
  };
  let count = 0;
  for (const { language, text } of blocksOf(page)) {
    if (language === "sh" && !SCRIPT.test(text)) await elsewhere();
    if (language !== "console") continue;
    for (const step of readTranscript(text)) {
      await run(step);
      count += 1;
    }
  }
  assert.ok(count > 0, `${page} has no commands`);
}
