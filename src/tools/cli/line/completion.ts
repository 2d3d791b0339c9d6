/**
 * TAB completion, made from the declarations of the commands: scripts for shells, and the same
 * within `raft shell`.
 *
 * @module
 */
import { globalSettings } from "../../../core/config/global_settings.ts";
import { fieldsOf, type SettingField, shownFields } from "../../../core/config/settings.ts";
import type { LineCompletion } from "../../../base/runtime/process.ts";
import type { Catalogue, Command } from "../command.ts";
import { shownFlags } from "./flag_sections.ts";
import { helpTopics } from "./help.ts";
import { nextWords } from "./parser.ts";

/** The shells that there is a script for. */
export const completionShells = ["bash", "zsh", "fish"] as const;

/** One of the shells. */
export type CompletionShell = (typeof completionShells)[number];

/** The command that takes the name of another one. */
const HELP = "help";

/** What may follow some words. */
interface Node {
  /** The words before it, such as `wait leader`; empty at the start. */
  readonly path: string;
  /** Words that may come next, with what they do. */
  readonly words: readonly (readonly [string, string])[];
  /**
   * Whether an argument names a file: by itself, behind an `@` as a value does, or as a program
   * behind `--`.
   */
  readonly files: "none" | "named" | "behind_at" | "program";
  readonly flags: readonly SettingField[];
}

/** The choices of the first argument that has some. */
function argumentWords(command: Command): (readonly [string, string])[] {
  const choices = fieldsOf(command.arguments).find((field) => field.choices)?.choices ?? [];
  return choices.map((word) => [word, ""] as const);
}

function namesPath({ placeholder }: SettingField): boolean {
  return placeholder === "FILE" || placeholder === "DIR";
}

function filesOf(command: Command): Node["files"] {
  const fields = fieldsOf(command.arguments);
  if (fields.some(namesPath)) return "named";
  if (fields.some(({ isProgram }) => isProgram)) return "program";
  const takesBytes = fields.some(({ placeholder = "" }) => /^(?:VALUE|BYTES)$/.test(placeholder));
  return takesBytes ? "behind_at" : "none";
}

/** Every place where TAB may be pressed. */
function nodesOf(commands: readonly Command[]): Node[] {
  const globals = shownFields(globalSettings);
  const groups = new Map<string, [string, string][]>();
  const leaves: Node[] = commands.map((command) => {
    const [first = "", second] = command.name.split(" ");
    if (second !== undefined) {
      groups.set(first, [...groups.get(first) ?? [], [second, command.summary]]);
    }
    return {
      path: command.name,
      words: argumentWords(command),
      files: filesOf(command),
      flags: [...shownFlags(command), ...globals],
    };
  });
  // Some groups are commands themselves, such as `lock` beside `lock ls`.
  const groupNodes = [...groups].map(([path, words]): Node => {
    const own = leaves.find((leaf) => leaf.path === path);
    return { path, flags: globals, files: "none", ...own, words: [...own?.words ?? [], ...words] };
  });
  const singles = commands.filter(({ name }) => !name.includes(" "));
  const top: (readonly [string, string])[] = [
    ...singles.map(({ name, summary }) => [name, summary] as const),
    ...[...groups].filter(([path]) => !singles.some(({ name }) => name === path))
      .map(([name, words]) => [name, words.map(([word]) => word).join(", ")] as const),
  ];
  const topics = [...top, ...helpTopics.map((topic) => [topic, ""] as const)];
  const helpNodes = groupNodes.map((node) => ({ ...node, path: `${HELP} ${node.path}` }));
  return [
    { path: "", words: top, files: "none", flags: globals },
    ...groupNodes,
    ...leaves.filter(({ path }) => !groups.has(path)).map((leaf) =>
      leaf.path === HELP ? { ...leaf, words: topics } : leaf
    ),
    ...helpNodes,
  ];
}

/** Flags whose values TAB knows, each once. */
function choiceFlags(nodes: readonly Node[]): SettingField[] {
  const byFlag = new Map<string, SettingField>();
  for (const field of nodes.flatMap(({ flags }) => flags)) {
    if (field.choices !== undefined) byFlag.set(field.flag, field);
  }
  return [...byFlag.values()];
}

/** Flags that name a file or a directory. */
function pathFlags(nodes: readonly Node[]): string[] {
  const fields = nodes.flatMap(({ flags }) => flags);
  const paths = fields.filter(namesPath);
  return [...new Set(paths.map(({ flag }) => `--${flag}`))];
}

function valueCases(nodes: readonly Node[], reply: (words: string) => string): string {
  return choiceFlags(nodes).map(({ flag, short, choices }) => {
    const names = short === undefined ? `--${flag}` : `--${flag}|-${short}`;
    return `    ${names}) ${reply((choices ?? []).join(" "))}; return ;;`;
  }).join("\n");
}

/**
 * Finds the path of a node: the words of the line that name a command, joined. A variable of that
 * name would be where zsh looks for programs.
 */
function pathLoop(nodes: readonly Node[]): string {
  const names = nodes.filter(({ path }) => path !== "").map(({ path }) => `"${path}"`).join("|");
  return `  local named="" word
  for word in "\${words_before[@]}"; do
    case "\${named:+$named }$word" in
      ${names}) named="\${named:+$named }$word" ;;
    esac
  done`;
}

function namesOf(words: Node["words"]): string {
  return words.map(([word]) => word).join(" ");
}

function nodeCases(nodes: readonly Node[]): string {
  return nodes.map(({ path, words, flags, files }) => {
    const names = namesOf(words);
    const long = flags.map(({ flag }) => `--${flag}`).join(" ");
    return `    "${path}") names="${names}"; flags="${long}"; files="${files}" ;;`;
  }).join("\n");
}

/** An equals sign is a word of its own in `COMP_WORDS`. */
function bashScript(nodes: readonly Node[]): string {
  return `# TAB completion of raft for bash
_raft_files() {
  compopt -o filenames 2> /dev/null
  mapfile -t COMPREPLY < <(compgen -f -- "$1")
}
_raft() {
  local current="$2" previous="$3" i
  local words_before=("\${COMP_WORDS[@]:1:COMP_CWORD - 1}") names="" flags="" files=""
  if [[ $previous == "=" ]]; then previous="\${COMP_WORDS[COMP_CWORD - 2]}"
  elif [[ \${COMP_WORDS[COMP_CWORD]} == "=" ]]; then previous="\${COMP_WORDS[COMP_CWORD - 1]}"
  fi
  case "$previous" in
${valueCases(nodes, (words) => `COMPREPLY=($(compgen -W "${words}" -- "$current"))`)}
    ${pathFlags(nodes).join("|")}) _raft_files "$current"; return ;;
  esac
${pathLoop(nodes)}
  case "$named" in
${nodeCases(nodes)}
  esac
  if [[ "$files \${words_before[*]} " == "program "*" -- "* ]]; then
    _raft_files "$current"
    return
  fi
  case "$current" in
    -*) COMPREPLY=($(compgen -W "$flags" -- "$current")); return ;;
    *) COMPREPLY=($(compgen -W "$names" -- "$current")) ;;
  esac
  case "$files $current" in
    "named "*) _raft_files "$current" ;;
    "behind_at @"*)
      compopt -o nospace 2> /dev/null
      mapfile -t COMPREPLY < <(compgen -f -- "\${current#@}")
      for i in "\${!COMPREPLY[@]}"; do
        if [[ -d \${COMPREPLY[i]} ]]; then COMPREPLY[i]+=/; fi
        printf -v "COMPREPLY[i]" "@%q" "\${COMPREPLY[i]}"
      done ;;
  esac
}
complete -F _raft raft
`;
}

/** Words with what they do, as `_describe` of zsh takes them. */
function zshList(words: Node["words"]): string {
  const quoted = words.map(([word, summary]) => summary === "" ? word : `${word}:${summary}`);
  return `(${quoted.map((one) => `'${one.replaceAll("'", "'\\''")}'`).join(" ")})`;
}

function zshFlags(fields: readonly SettingField[]): string {
  return zshList(fields.map(({ flag, summary }) => [`--${flag}`, summary] as const));
}

/** The flags that all commands have are said once; one may mean something else by such a flag. */
function zshCases(nodes: readonly Node[]): string {
  const globals = new Set(shownFields(globalSettings).map(({ flag, summary }) => flag + summary));
  return nodes.map(({ path, words, flags, files }) => {
    const own = zshFlags(flags.filter(({ flag, summary }) => !globals.has(flag + summary)));
    return `    "${path}") names=${zshList(words)}; flags=${own}; files="${files}" ;;`;
  }).join("\n");
}

function zshScript(nodes: readonly Node[]): string {
  return `#compdef raft
# TAB completion of raft for zsh
_raft() {
  local current="\${words[CURRENT]}" previous="\${words[CURRENT - 1]}"
  local words_before=("\${(@)words[2,CURRENT - 1]}") names=() flags=() files="" one
  if [[ "$current" == --*=* ]]; then
    previous="\${current%%=*}"
    compset -P '*='
  fi
  case "$previous" in
${valueCases(nodes, (words) => `compadd -- ${words}`)}
    ${pathFlags(nodes).join("|")}) _files; return ;;
  esac
  [[ "$current" == --*=* ]] && return
${pathLoop(nodes)}
  case "$named" in
${zshCases(nodes)}
  esac
  for one in ${zshFlags(shownFields(globalSettings)).slice(1, -1)}; do
    (( \${flags[(I)\${one%%:*}:*]} )) || flags+=("$one")
  done
  if [[ "$files \${words_before[*]} " == "program "*" -- "* ]]; then
    _files
    return
  fi
  case "$current" in
    -*) _describe -t flags flag flags; return ;;
    *) (( $#names )) && _describe -t commands command names ;;
  esac
  case "$files" in
    named) _files ;;
    behind_at) compset -P @ && _files ;;
  esac
}
compdef _raft raft
`;
}

/** A word inside single quotes of fish. */
function fishQuote(text: string): string {
  return `'${text.replaceAll("\\", "\\\\").replaceAll("'", "\\'")}'`;
}

function fishFlag(field: SettingField, condition: string): string {
  const { flag, short, summary, isSwitch, choices } = field;
  const isPath = namesPath(field);
  return [
    "complete -c raft",
    condition,
    `-l ${flag}`,
    ...(short === undefined ? [] : [`-s ${short}`]),
    ...(isSwitch ? [] : [isPath ? "-r -F" : "-x"]),
    ...(choices === undefined ? [] : [`-a ${fishQuote(choices.join(" "))}`]),
    `-d ${fishQuote(summary)}`,
  ].filter((part) => part !== "").join(" ");
}

/** The files behind the `@` of a value that begins with one. */
const FISH_AT = "(string match -q '@*' -- (commandline -ct); and " +
  "printf '@%s\\n' (__fish_complete_path (string sub -s 2 -- (commandline -ct))))";

function fishScript(nodes: readonly Node[]): string {
  const groups = new Set(
    nodes.map(({ path }) => path.split(" ")).filter(({ length }) => length > 1)
      .map(([group]) => group!),
  );
  const lines = ["# TAB completion of raft for fish", "complete -c raft -f"];
  const globals = new Set(shownFields(globalSettings).map(({ flag }) => flag));
  for (const field of shownFields(globalSettings)) lines.push(fishFlag(field, ""));
  for (const { path, words, flags, files } of nodes) {
    const command = path.split(" ").map((word) => `__fish_seen_subcommand_from ${word}`);
    const seen = [
      ...command,
      // Behind `log info` the other words of `log` are none of its arguments.
      ...(groups.has(path) ? [`not __fish_seen_subcommand_from ${namesOf(words)}`] : []),
    ].join("; and ");
    const condition = `-n ${fishQuote(path === "" ? "__fish_use_subcommand" : seen)}`;
    if (files === "named") lines.push(`complete -c raft ${condition} -F`);
    if (files === "program") {
      const behind = [...command, "contains -- -- (commandline -opc)"].join("; and ");
      lines.push(`complete -c raft -n ${fishQuote(behind)} -F`);
    }
    if (files === "behind_at") lines.push(`complete -c raft ${condition} -a ${fishQuote(FISH_AT)}`);
    for (const [word, summary] of words) {
      lines.push(`complete -c raft ${condition} -a ${word} -d ${fishQuote(summary)}`);
    }
    for (const field of flags) {
      if (!globals.has(field.flag)) lines.push(fishFlag(field, condition));
    }
  }
  return `${lines.join("\n")}\n`;
}

/**
 * The script for a shell.
 *
 * @param shell Which shell.
 * @param commands The commands that there are, loaded.
 */
export function completionScript(shell: CompletionShell, commands: readonly Command[]): string {
  const nodes = nodesOf(commands);
  const scripts = { bash: bashScript, zsh: zshScript, fish: fishScript };
  return scripts[shell](nodes);
}

/** Finds keys that begin with a text. */
export type FindKeys = (prefix: string) => Promise<readonly string[]>;

/** Commands of the shell itself. */
const SHELL_WORDS = ["exit"];

async function completeArgument(
  command: Command,
  { words, partial, findKeys }: { words: readonly string[]; partial: string; findKeys: FindKeys },
): Promise<readonly string[]> {
  const fields = [...shownFlags(command), ...shownFields(globalSettings)];
  if (partial.startsWith("-")) return fields.map(({ flag }) => `--${flag}`);
  const previous = words.at(-1) ?? "";
  const flag = fields.find(({ flag, short }) =>
    previous === `--${flag}` || previous === `-${short}`
  );
  if (flag !== undefined && !flag.isSwitch) return flag.choices ?? [];
  const position = words.filter((word) => !word.startsWith("-")).length;
  const places = fieldsOf(command.arguments);
  const argument = places[position] ?? places.findLast(({ isRest }) => isRest);
  if (argument === undefined) return [];
  if (argument.choices !== undefined) return argument.choices;
  const isKey = ["KEY", "PREFIX", "K", "K[=V]"].includes(argument.placeholder ?? "");
  return isKey ? await findKeys(partial) : [];
}

/**
 * What TAB offers behind a text: commands, flags, choices, keys.
 *
 * @param text What stands before the cursor.
 * @param options Where to look.
 */
export async function completeLine(
  text: string,
  { catalogue, findKeys }: { readonly catalogue: Catalogue; readonly findKeys: FindKeys },
): Promise<LineCompletion> {
  const words = text.split(/\s+/).filter((word) => word !== "");
  const partial = /\s$/.test(text) || text === "" ? "" : words.pop() ?? "";
  const fitting = (candidates: readonly string[]): LineCompletion => ({
    candidates: [...new Set(candidates)].filter((one) => one.startsWith(partial)).map((one) =>
      `${one} `
    ),
    replaces: partial,
  });
  if (words[0] === "raft") words.shift();
  const isHelp = words[0] === HELP;
  if (isHelp) words.shift();
  for (const length of isHelp ? [] : [2, 1]) {
    const entry = catalogue.find(({ name }) => name === words.slice(0, length).join(" "));
    if (entry === undefined || words.length < length) continue;
    const rest = { words: words.slice(length), partial, findKeys };
    const seconds = words.length === length ? nextWords(catalogue, entry.name) : [];
    return fitting([...seconds, ...await completeArgument(await entry.load(), rest)]);
  }
  const next = nextWords(catalogue, words.join(" "));
  return fitting(words.length > 0 ? next : [...next, ...(isHelp ? helpTopics : SHELL_WORDS)]);
}
