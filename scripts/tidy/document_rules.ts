import { posix } from "node:path";
import type { Problem, SourceFile } from "./source_file.ts";

/** Matches a file name in backticks, such as `wire/format/frame.ts`. */
const quotedFile = /`([a-z][\w.-]*(?:\/[\w.-]+)*\.(?:ts|mjs|md|capnp))`/g;

/** A file that the reader of a guide creates. */
const createdFile = /<!-- test: (?:file|run .* >) (\S+)/g;

/** Paths that start with one of these folders are checked, also in commands but not in URLs. */
const rootFolders = "src|tests|examples|scripts|docs|schema|entry|ops";
const pathFromRoot = new RegExp(
  `(?<![\\w./-])(?:\\./)?((?:${rootFolders})/(?:[\\w./*…-]*[\\w*…-])?)`,
  "g",
);

/** The wildcard part of a pattern such as `tests/paper_*_test.ts`. Only its folder is checked. */
const patternEnd = /[^/]*[*…].*/;

/** Matches the file and anchor of a Markdown link, except for external URLs. */
const linkTarget = /\]\((?!\w+:)([^)\s#]*)(?:#([^)\s]*))?\)/g;

const commentLine = /^\s*(?:\/\*\*|\*|\/\/) (.*)/;
const namedFile = /(?<![\w./*-])([a-z]\w*(?:\/\w+)*\.ts)\b/g;

export interface PathIndex {
  /** Paths from the root. */
  readonly full: ReadonlySet<string>;
  /** The same paths with any number of leading folders left out. */
  readonly partial: ReadonlySet<string>;
}

/** Indexes `files`, which are paths from the root, and the folders that contain them. */
export function indexPaths(files: readonly string[]): PathIndex {
  const full = new Set<string>();
  for (const file of files) {
    for (let path = file; path !== "."; path = posix.dirname(path)) full.add(path);
  }
  const partial = new Set<string>();
  for (const path of full) {
    const parts = path.split("/");
    for (const start of parts.keys()) partial.add(parts.slice(start).join("/"));
  }
  return { full, partial };
}

function pathExists(path: string, paths: PathIndex): boolean {
  return paths.partial.has(path.replace(/\/$/, ""));
}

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
  return { path, line, message: `Correct "${name}": no such file or heading exists` };
}

/**
 * Checks that the files, folders and headings that a document refers to exist. A path may omit its
 * leading folders, such as `src/`.
 *
 * @param pages The text of every document, by path.
 */
export function checkDocumentPaths(
  path: string,
  pages: ReadonlyMap<string, string>,
  paths: PathIndex,
): Problem[] {
  const isLinked = (file: string, anchor: string | undefined): boolean => {
    const target = file === "" ? path : posix.join(posix.dirname(path), file);
    if (anchor !== undefined) return anchorsOf(pages.get(target) ?? "").has(anchor);
    return paths.full.has(target.replace(/\/$/, ""));
  };
  const created = [...pages.values()].flatMap((page) => [...page.matchAll(createdFile)])
    .map(([, name = ""]) => posix.basename(name));
  return pages.get(path)!.split("\n").flatMap((line, i) => {
    const named = [...line.matchAll(quotedFile), ...line.matchAll(pathFromRoot)]
      .map(([, name = ""]) => name.replace(patternEnd, ""))
      .filter((name) => !pathExists(name, paths) && !created.includes(name));
    const linked = [...line.matchAll(linkTarget)]
      .filter(([, file = "", anchor]) => !isLinked(file, anchor))
      .map(([link]) => link.slice(2, -1));
    return [...new Set([...named, ...linked])].map((name) => missing(path, i + 1, name));
  });
}

/** Checks that the source files mentioned in comments exist. */
export function checkCommentPaths(source: SourceFile, paths: PathIndex): Problem[] {
  return source.text.split("\n").flatMap((line, i) => {
    if (!line.includes(".ts")) return [];
    const comment = commentLine.exec(line)?.[1];
    // An example may import files that exist only in the reader's project.
    if (comment === undefined || /\bfrom "/.test(comment)) return [];
    return [...comment.matchAll(namedFile)].map(([, name = ""]) => name)
      .filter((name) => !pathExists(name, paths)).map((name) => missing(source.path, i + 1, name));
  });
}
