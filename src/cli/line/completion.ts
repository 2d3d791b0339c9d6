/** Tab completion for bash, zsh, fish and `raft shell`, generated from the command declarations. */
import { globalSettings } from "../flags/global_settings.ts";
import { fieldsOf, type SettingField, visibleFields } from "../flags/settings.ts";
import type { LineCompletion } from "../../base/runtime/process.ts";
import { singleQuote } from "../../base/text/shell_quote.ts";
import type { Catalogue, Command } from "../command.ts";
import { shownFlags } from "./flag_sections.ts";
import { helpTopics } from "./help.ts";
import { subcommands } from "./parser.ts";

export const completionShells = ["bash", "zsh", "fish"] as const;

export type CompletionShell = (typeof completionShells)[number];

/** The arguments of `help` are the names of other commands. */
const HELP = "help";

/** The completions that are available after one command or command group. */
interface CompletionNode {
  /** The command name typed so far, such as `wait leader`. Empty at the top level. */
  readonly path: string;
  /** The subcommands or argument values that can follow, each with its description. */
  readonly words: readonly (readonly [string, string])[];
  /**
   * Where the arguments take file names: nowhere (`none`), directly (`named`) or after `--`
   * (`program`).
   */
  readonly files: "none" | "named" | "program";
  readonly flags: readonly SettingField[];
}

function argumentWords(command: Command): (readonly [string, string])[] {
  const choices = fieldsOf(command.arguments).find((field) => field.choices)?.choices ?? [];
  return choices.map((word) => [word, ""] as const);
}

function takesPath({ placeholder }: SettingField): boolean {
  return placeholder === "FILE" || placeholder === "DIR";
}

function fileCompletionMode(command: Command): CompletionNode["files"] {
  const fields = fieldsOf(command.arguments);
  if (fields.some(takesPath)) return "named";
  return fields.some(({ isProgram }) => isProgram) ? "program" : "none";
}

/** Returns a node for the top level, and for every group, command and `help GROUP`. */
function buildCompletionNodes(commands: readonly Command[]): CompletionNode[] {
  const globals = visibleFields(globalSettings);
  const groups = new Map<string, [string, string][]>();
  const leaves: CompletionNode[] = commands.map((command) => {
    const [first = "", second] = command.name.split(" ");
    if (second !== undefined) {
      groups.set(first, [...groups.get(first) ?? [], [second, command.summary]]);
    }
    return {
      path: command.name,
      words: argumentWords(command),
      files: fileCompletionMode(command),
      flags: [...shownFlags(command), ...globals],
    };
  });
  // Some groups are also commands. For example, both `lock` and `lock ls` exist.
  const groupNodes = [...groups].map(([path, words]): CompletionNode => {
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

function choiceFlags(nodes: readonly CompletionNode[]): SettingField[] {
  const byFlag = new Map<string, SettingField>();
  for (const field of nodes.flatMap(({ flags }) => flags)) {
    if (field.choices !== undefined) byFlag.set(field.flag, field);
  }
  return [...byFlag.values()];
}

function pathFlags(nodes: readonly CompletionNode[]): string[] {
  const fields = nodes.flatMap(({ flags }) => flags);
  const paths = fields.filter(takesPath);
  return [...new Set(paths.map(({ flag }) => `--${flag}`))];
}

function flagValueCases(
  nodes: readonly CompletionNode[],
  reply: (words: string) => string,
): string {
  return choiceFlags(nodes).map(({ flag, short, choices }) => {
    const names = short === undefined ? `--${flag}` : `--${flag}|-${short}`;
    return `    ${names}) ${reply((choices ?? []).join(" "))}; return ;;`;
  }).join("\n");
}

/**
 * Returns shell code that collects the command name typed so far in the variable `named`. The
 * variable cannot be called "path", because zsh ties that name to `$PATH`.
 */
function commandNameLoop(nodes: readonly CompletionNode[]): string {
  const names = nodes.filter(({ path }) => path !== "").map(({ path }) => `"${path}"`).join("|");
  return `  local named="" word
  for word in "\${words_before[@]}"; do
    case "\${named:+$named }$word" in
      ${names}) named="\${named:+$named }$word" ;;
    esac
  done`;
}

function joinWordNames(words: CompletionNode["words"]): string {
  return words.map(([word]) => word).join(" ");
}

function bashCommandCases(nodes: readonly CompletionNode[]): string {
  return nodes.map(({ path, words, flags, files }) => {
    const names = joinWordNames(words);
    const long = flags.map(({ flag }) => `--${flag}`).join(" ");
    return `    "${path}") names="${names}"; flags="${long}"; files="${files}" ;;`;
  }).join("\n");
}

/**
 * Bash splits `--flag=value` into three words, so the script looks for the flag before the `=`.
 *
 * The script also runs in bash 3.2, which macOS has. That version lacks `compopt`, so the script
 * quotes file names itself there.
 */
function bashScript(nodes: readonly CompletionNode[]): string {
  return `# TAB completion of raft for bash
_raft_find_files() {
  local file
  COMPREPLY=()
  while IFS= read -r file; do COMPREPLY+=("$file"); done < <(compgen -f -- "$1")
}
_raft_quote_files() {
  local i quoted
  for i in "\${!COMPREPLY[@]}"; do
    printf -v quoted "%q" "\${COMPREPLY[i]}"
    if [[ -d \${COMPREPLY[i]} ]]; then quoted+=/; fi
    COMPREPLY[i]=$quoted
  done
}
_raft_files() {
  _raft_find_files "$1"
  if type compopt &> /dev/null; then compopt -o filenames 2> /dev/null
  else _raft_quote_files
  fi
}
_raft() {
  local current="$2" previous="$3"
  local words_before=("\${COMP_WORDS[@]:1:COMP_CWORD - 1}") names="" flags="" files=""
  if [[ $previous == "=" ]]; then previous="\${COMP_WORDS[COMP_CWORD - 2]}"
  elif [[ \${COMP_WORDS[COMP_CWORD]} == "=" ]]; then previous="\${COMP_WORDS[COMP_CWORD - 1]}"
  fi
  case "$previous" in
${flagValueCases(nodes, (words) => `COMPREPLY=($(compgen -W "${words}" -- "$current"))`)}
    ${pathFlags(nodes).join("|")}) _raft_files "$current"; return ;;
  esac
${commandNameLoop(nodes)}
  case "$named" in
${bashCommandCases(nodes)}
  esac
  if [[ "$files \${words_before[*]} " == "program "*" -- "* ]]; then
    _raft_files "$current"
    return
  fi
  case "$current" in
    -*) COMPREPLY=($(compgen -W "$flags" -- "$current")); return ;;
    *) COMPREPLY=($(compgen -W "$names" -- "$current")) ;;
  esac
  if [[ $files == named ]]; then _raft_files "$current"; fi
}
complete -F _raft raft
`;
}

function zshList(words: CompletionNode["words"]): string {
  const quoted = words.map(([word, summary]) => summary === "" ? word : `${word}:${summary}`);
  return `(${quoted.map(singleQuote).join(" ")})`;
}

function zshFlags(fields: readonly SettingField[]): string {
  return zshList(fields.map(({ flag, summary }) => [`--${flag}`, summary] as const));
}

/**
 * Omits global flags, which the script lists once. A command's own flag is included even if it has
 * the name of a global flag.
 */
function zshCases(nodes: readonly CompletionNode[]): string {
  const globals = new Set(visibleFields(globalSettings).map(({ flag, summary }) => flag + summary));
  return nodes.map(({ path, words, flags, files }) => {
    const own = zshFlags(flags.filter(({ flag, summary }) => !globals.has(flag + summary)));
    return `    "${path}") names=${zshList(words)}; flags=${own}; files="${files}" ;;`;
  }).join("\n");
}

function zshScript(nodes: readonly CompletionNode[]): string {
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
${flagValueCases(nodes, (words) => `compadd -- ${words}`)}
    ${pathFlags(nodes).join("|")}) _files; return ;;
  esac
  [[ "$current" == --*=* ]] && return
${commandNameLoop(nodes)}
  case "$named" in
${zshCases(nodes)}
  esac
  for one in ${zshFlags(visibleFields(globalSettings)).slice(1, -1)}; do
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
  if [[ "$files" == named ]]; then _files; fi
}
compdef _raft raft
`;
}

function fishQuote(text: string): string {
  return `'${text.replaceAll("\\", "\\\\").replaceAll("'", "\\'")}'`;
}

function fishFlag(field: SettingField, condition: string): string {
  const { flag, short, summary, isSwitch, choices } = field;
  const isPath = takesPath(field);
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

function fishScript(nodes: readonly CompletionNode[]): string {
  const groups = new Set(
    nodes.map(({ path }) => path.split(" ")).filter(({ length }) => length > 1)
      .map(([group]) => group!),
  );
  const lines = ["# TAB completion of raft for fish", "complete -c raft -f"];
  const globals = new Set(visibleFields(globalSettings).map(({ flag }) => flag));
  for (const field of visibleFields(globalSettings)) lines.push(fishFlag(field, ""));
  for (const { path, words, flags, files } of nodes) {
    const command = path.split(" ").map((word) => `__fish_seen_subcommand_from ${word}`);
    const seen = [
      ...command,
      // After a subcommand such as `log info`, do not offer the other subcommands of `log`.
      ...(groups.has(path) ? [`not __fish_seen_subcommand_from ${joinWordNames(words)}`] : []),
    ].join("; and ");
    const condition = `-n ${fishQuote(path === "" ? "__fish_use_subcommand" : seen)}`;
    if (files === "named") lines.push(`complete -c raft ${condition} -F`);
    if (files === "program") {
      const behind = [...command, "contains -- -- (commandline -opc)"].join("; and ");
      lines.push(`complete -c raft -n ${fishQuote(behind)} -F`);
    }
    for (const [word, summary] of words) {
      lines.push(`complete -c raft ${condition} -a ${word} -d ${fishQuote(summary)}`);
    }
    for (const field of flags) {
      if (!globals.has(field.flag)) lines.push(fishFlag(field, condition));
    }
  }
  return `${lines.join("\n")}\n`;
}

export function completionScript(shell: CompletionShell, commands: readonly Command[]): string {
  const nodes = buildCompletionNodes(commands);
  const scripts = { bash: bashScript, zsh: zshScript, fish: fishScript };
  return scripts[shell](nodes);
}

export type FindKeys = (prefix: string) => Promise<readonly string[]>;

/** The commands that exist only inside `raft shell`. */
const SHELL_WORDS = ["exit"];

async function completeArgument(
  command: Command,
  { words, partial, findKeys }: { words: readonly string[]; partial: string; findKeys: FindKeys },
): Promise<readonly string[]> {
  const fields = [...shownFlags(command), ...visibleFields(globalSettings)];
  if (partial.startsWith("-")) return fields.map(({ flag }) => `--${flag}`);
  const previous = words.at(-1) ?? "";
  const flag = fields.find(({ flag, short }) =>
    previous === `--${flag}` || previous === `-${short}`
  );
  if (flag !== undefined && !flag.isSwitch) return flag.choices ?? [];
  const position = words.filter((word) => !word.startsWith("-")).length;
  const positionals = fieldsOf(command.arguments);
  const argument = positionals[position] ?? positionals.findLast(({ isRest }) => isRest);
  if (argument === undefined) return [];
  if (argument.choices !== undefined) return argument.choices;
  const isKey = ["KEY", "PREFIX", "K", "K[=V]"].includes(argument.placeholder ?? "");
  return isKey ? await findKeys(partial) : [];
}

/** Completes a line in `raft shell`. `text` is the text before the cursor. */
export async function completeLine(
  text: string,
  { catalogue, findKeys }: { readonly catalogue: Catalogue; readonly findKeys: FindKeys },
): Promise<LineCompletion> {
  const words = text.split(/\s+/).filter((word) => word !== "");
  const partial = /\s$/.test(text) || text === "" ? "" : words.pop() ?? "";
  const matching = (candidates: readonly string[]): LineCompletion => ({
    candidates: [...new Set(candidates)].filter((one) => one.startsWith(partial)).map((one) =>
      `${one} `
    ),
    replacedText: partial,
  });
  if (words[0] === "raft") words.shift();
  const isHelp = words[0] === HELP;
  if (isHelp) words.shift();
  for (const length of isHelp ? [] : [2, 1]) {
    const entry = catalogue.find(({ name }) => name === words.slice(0, length).join(" "));
    if (entry === undefined || words.length < length) continue;
    const rest = { words: words.slice(length), partial, findKeys };
    const seconds = words.length === length ? subcommands(catalogue, entry.name) : [];
    return matching([...seconds, ...await completeArgument(await entry.load(), rest)]);
  }
  const next = subcommands(catalogue, words.join(" "));
  return matching(words.length > 0 ? next : [...next, ...(isHelp ? helpTopics : SHELL_WORDS)]);
}
