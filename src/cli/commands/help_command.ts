/**
 * The commands that describe the CLI itself: `help`, `error`, `completion`, `man` and `version`.
 *
 * @module
 */
import { nearestMatch } from "../../base/text/nearest_match.ts";
import { choice, optional, settings, text } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { FORMAT_MAX } from "../../base/types.ts";
import { PROTOCOL_VERSION_MAX } from "../../wire/messages/hello.ts";
import { declareCommand } from "../command.ts";
import {
  BROKEN_PIPE_EXIT,
  type ExitCodeMeaning,
  exitCodeMeanings,
  namedExitCodes,
} from "../errors/exit_codes.ts";
import { completionScript, completionShells } from "../line/completion.ts";
import { helpPage, loadCommands } from "../line/help.ts";
import { manPage } from "../line/man_page.ts";
import { wrapMessage } from "../format/style.ts";

export const help = declareCommand({
  name: "help",
  summary: "Print this page, or help for a command or topic",
  description: "Topics besides the commands: all, flags, exit-codes, restart, recover.",
  examples: {
    "raft help put": "help for one command",
    "raft help exit-codes": "the exit codes, for scripts",
  },
  arguments: settings({
    topic: optional(text({ placeholder: "TOPIC", summary: "A command or topic", isRest: true })),
  }),
  async run({ catalogue, style }, { arguments: { topic } }) {
    const words = (topic ?? "").split(" ").filter((word) => word !== "");
    const page = await helpPage(words, { catalogue, style });
    return { document: { help: page }, text: page };
  },
});

const FIRST_SIGNAL_CODE = 128;
const CODE_MAX = 255;

function parseExitCode(word: string): number {
  const named = namedExitCodes.find(({ name }) => name === word.toLowerCase());
  if (named !== undefined) return named.code;
  const code = /^\d{1,3}$/.test(word) ? Number(word) : CODE_MAX + 1;
  if (code <= CODE_MAX) return code;
  const near = nearestMatch(word, namedExitCodes.map(({ name }) => name));
  throw new UsageError(`Cannot use "${word}" as an exit code`, {
    fix: [
      ...(near === undefined ? [] : [`did you mean ${near}?`]),
      `expected a number from 0 to ${CODE_MAX}, or one of: ` +
      `${namedExitCodes.map(({ name }) => name).join(", ")}`,
    ],
  });
}

function describeExitCode(code: number): ExitCodeMeaning {
  const named = namedExitCodes.find((one) => one.code === code);
  if (named !== undefined) return named;
  if (code > FIRST_SIGNAL_CODE) {
    const meaning = code === BROKEN_PIPE_EXIT
      ? "The output is incomplete, because its reader closed the pipe early"
      : `Killed by signal ${code - FIRST_SIGNAL_CODE}`;
    return { code, name: "killed", meaning, retry: "maybe", advice: [] };
  }
  const known = exitCodeMeanings.map((one) => one.code).join(", ");
  throw new UsageError(`raft never exits with code ${code}`, { fix: [`expected one of ${known}`] });
}

export const error = declareCommand({
  name: "error",
  summary: "Explain an exit code and what to do",
  description:
    "The exit code of a command shows whether it was applied, and whether you can retry it.",
  examples: {
    "raft error 7": "explain exit code 7",
    "raft error refused": "look up a code by the name in an error message",
  },
  arguments: settings({
    code: text({ placeholder: "CODE", summary: "The exit code, or its name" }),
  }),
  run({ style }, { arguments: { code: word } }) {
    const { code, name, meaning, retry, advice } = describeExitCode(parseExitCode(word));
    const lines = [
      `${style.bold(`${code} ${name}`)}: ${meaning}`,
      `  retry: ${retry}`,
      ...advice.map((step) => `  - ${step}`),
    ];
    const document = { code, name, meaning, retry, advice };
    const text = lines.map((line) => wrapMessage(line, { width: style.width, indent: 4 })).join(
      "\n",
    );
    return Promise.resolve({ document, text });
  },
});

export const completion = declareCommand({
  name: "completion",
  summary: "Print a script for TAB completion in your shell",
  description: "Prints a completion script. Load it from your shell's startup file.",
  examples: {
    'eval "$(raft completion bash)"': "in ~/.bashrc",
    'eval "$(raft completion zsh)"': "in ~/.zshrc",
    "raft completion fish | source": "in ~/.config/fish/config.fish",
  },
  arguments: settings({ shell: choice(completionShells, { summary: "The shell" }) }),
  async run({ catalogue }, { arguments: { shell } }) {
    const script = completionScript(shell, await loadCommands(catalogue));
    return { document: { shell, script }, text: script };
  },
});

export const man = declareCommand({
  name: "man",
  summary: "Print the man page",
  description: "Prints all of raft help as one man page.",
  examples: {
    "raft man | man -l -": "read the page",
    "raft man > /usr/local/share/man/man1/raft.1": "install it for man raft",
  },
  async run({ catalogue, program }) {
    const page = await manPage(catalogue, program.version);
    return { document: { man: page }, text: page };
  },
});

export const version = declareCommand({
  name: "version",
  summary: "Print version, commit, protocol, data format and runtime",
  description:
    "A release works with the nodes and clients of the previous release, and opens the data of every release. See raft help restart.",
  examples: {
    "raft version -o json": "print the details as JSON, for scripts and bug reports",
    "raft version --field version": "only the version number",
  },
  async run({ runtime, program }) {
    const { name, version } = await runtime();
    const document = {
      version: program.version,
      commit: program.commit,
      protocol: PROTOCOL_VERSION_MAX,
      format: FORMAT_MAX,
      runtime: { name, version },
    };
    const text = `raft ${document.version} (commit ${document.commit}, ` +
      `protocol ${document.protocol}, format ${document.format}, ${name} ${version})`;
    return { document, text };
  },
});
