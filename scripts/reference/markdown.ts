/**
 * Converts plain help text to Markdown.
 *
 * @module
 */
import { catalogue } from "../../src/cli/catalogue.ts";
import { wrapText } from "../../src/cli/format/style.ts";

const LINE_WIDTH = 100;

/** Replaces the spaces inside a link while a paragraph is wrapped. It is a private-use character. */
const KEPT_SPACE = "\ue000";

/** Longest first, so that `lock ls` takes priority over `lock`. */
const commandNames = catalogue.map(({ name }) => name).sort((a, b) => b.length - a.length);

/** A command name, or any other word. */
const COMMAND_OR_WORD = new RegExp(`raft (${commandNames.join("|")})(?![\\w-])|\\S+`, "g");

/** A word without the punctuation around it. */
const WORD_PARTS = /^([("]*)(.*?)([)".,;:?]*)$/;

/** A flag, a path, or a word with a character that Markdown would interpret. */
const CODE_WORD = /^[-+#/]|[*_<>|~[\]$&\\{=]|:\/\//;

export function anchorOf(heading: string): string {
  return `#${heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-")}`;
}

/** A link to the section of a command. */
export function commandLink(name: string): string {
  return `[\`raft ${name}\`](${anchorOf(`raft ${name}`)})`;
}

/** Formats flags and similar words as code, and links command names. */
export function inline(text: string): string {
  return text.replace(COMMAND_OR_WORD, (word, name: string | undefined) => {
    if (name !== undefined) return commandLink(name);
    const [, before, core = "", after] = WORD_PARTS.exec(word)!;
    return CODE_WORD.test(core) && !core.includes("`") ? `${before}\`${core}\`${after}` : word;
  });
}

export function paragraph(markdown: string): string {
  // A link stays on one line, and a number must not start a line, where it would begin a list.
  const kept = markdown.replace(
    /\[`[^`]*`\]| (?=\d+[.)])/g,
    (part) => part.replaceAll(" ", KEPT_SPACE),
  );
  return wrapText(kept, { width: LINE_WIDTH, indent: 0 }).replaceAll(KEPT_SPACE, " ");
}

export function codeBlock(language: string, text: string): string {
  return `\`\`\`${language}\n${text}\n\`\`\``;
}

/** A table whose cells are Markdown. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows]
    .map((row) => `| ${row.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}
