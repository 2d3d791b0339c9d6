import { posix } from "node:path";
import type { Problem, SourceFile } from "./source_file.ts";

/** A source file or a page by its name, as in `wire/format/frame.ts`. */
const quotedFile = /`([a-z][\w.-]*(?:\/[\w.-]+)*\.(?:ts|mjs|md|capnp))`/g;

/** What starts in a folder of the root, in commands too, and is no part of an address. */
const rootFolders = "src|tests|examples|scripts|docs|schema|entry|ops";
const pathFromRoot = new RegExp(
  `(?<![\\w./-])(?:\\./)?((?:${rootFolders})/(?:[\\w./*…-]*[\\w*…-])?)`,
  "g",
);

/** What is left away of a pattern such as `tests/paper_*_test.ts`: its folder must be there. */
const patternEnd = /[^/]*[*…].*/;

/** Where a link leads, but for those to other places. */
const linkTarget = /\]\((?!\w+:)([^)\s#]*)(?:#([^)\s]*))?\)/g;

/** A line of a comment, and the source files that it names. */
const commentLine = /^\s*(?:\/\*\*|\*|\/\/) (.*)/;
const namedFile = /(?<![\w./*-])([a-z]\w*(?:\/\w+)*\.ts)\b/g;

/** Whether a path is a file or a folder of `files`, without the folders that it starts in. */
function isThere(path: string, files: readonly string[]): boolean {
  const wanted = `/${path.replace(/\/$/, "")}/`;
  return files.some((file) => `/${file}/`.includes(wanted));
}

/** The names by which the headings of a page are linked to. */
function anchorsOf(page: string): Set<string> {
  return new Set(
    Array.from(
      page.matchAll(/^#+ +(.+)$/gm),
      ([, heading = ""]) =>
        heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "").replaceAll(" ", "-"),
    ),
  );
}

function missing(path: string, line: number, name: string): Problem {
  return { path, line, message: `Name what is there: want a file or a heading, not "${name}"` };
}

/**
 * Documents name only what is there: files, folders, and the headings that they link to. A path may
 * leave out the folders that it starts in, such as `src/`.
 *
 * @param path The document.
 * @param pages The text of every document, by path.
 * @param files Every file of the repository.
 */
export function checkDocumentPaths(
  path: string,
  pages: ReadonlyMap<string, string>,
  files: readonly string[],
): Problem[] {
  const isLinked = (file: string, anchor: string | undefined): boolean => {
    const target = file === "" ? path : posix.join(posix.dirname(path), file);
    if (anchor !== undefined) return anchorsOf(pages.get(target) ?? "").has(anchor);
    return files.some((known) => `${known}/`.startsWith(target.replace(/\/?$/, "/")));
  };
  return pages.get(path)!.split("\n").flatMap((line, i) => {
    const named = [...line.matchAll(quotedFile), ...line.matchAll(pathFromRoot)]
      .map(([, name = ""]) => name.replace(patternEnd, ""))
      .filter((name) => !isThere(name, files));
    const linked = [...line.matchAll(linkTarget)]
      .filter(([, file = "", anchor]) => !isLinked(file, anchor))
      .map(([link]) => link.slice(2, -1));
    return [...new Set([...named, ...linked])].map((name) => missing(path, i + 1, name));
  });
}

/**
 * Comments name only source files that are there.
 *
 * @param source The file to check.
 * @param files Every file of the repository.
 */
export function checkCommentPaths(source: SourceFile, files: readonly string[]): Problem[] {
  return source.text.split("\n").flatMap((line, i) => {
    const comment = commentLine.exec(line)?.[1];
    // An example imports what its reader has.
    if (comment === undefined || /\bfrom "/.test(comment)) return [];
    return [...comment.matchAll(namedFile)].map(([, name = ""]) => name)
      .filter((name) => !isThere(name, files)).map((name) => missing(source.path, i + 1, name));
  });
}
