/**
 * The bundler that makes one file of a page of src/tools/browser: markup, style and program. The page
 * asks nobody for anything but what its own server tells, which its content security policy has the
 * browser enforce.
 *
 * @module
 */
import { build } from "esbuild";
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** The pages that ship, by the name of their folder in src/tools/browser, with their titles. */
export const pages = {
  live: "Raft: the cluster",
  learn: "Raft: learn",
  incident: "Raft: an incident",
} as const;

/** With the one that shows the drawings in every state, for tests and for whoever changes them. */
const titles = { ...pages, samples: "Raft: drawings" } as const;

/** The name of a page. */
export type PageName = keyof typeof titles;

/** The page as one text. */
export async function bundlePage(name: PageName): Promise<string> {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: [`src/tools/browser/${name}/${name}_entry.tsx`],
    outdir: "out",
    write: false,
    bundle: true,
    minify: true,
    // A comment in the bundle would name the folder that it was made in.
    legalComments: "none",
    // A web server may name another encoding than the page does, and is believed: the digests
    // below would not fit then, and nothing would run.
    charset: "ascii",
    format: "iife",
    platform: "browser",
    target: ["chrome123", "firefox128", "safari17.5"],
    jsx: "automatic",
    jsxImportSource: "preact",
    loader: { ".css": "css" },
  });
  const textOf = (ending: string) =>
    outputFiles.find(({ path }) => path.endsWith(ending))?.text.trimEnd() ?? "";
  const [script, style] = [textOf(".js"), textOf(".css")];
  const policy = [
    "default-src 'none'",
    "connect-src 'self'",
    "img-src data:",
    `script-src '${digestOf(script)}'`,
    `style-src '${digestOf(style)}'`,
  ].join("; ");
  return [
    "<!doctype html>",
    `<html lang="en">`,
    "<head>",
    `<meta charset="utf-8">`,
    `<meta name="viewport" content="width=device-width, initial-scale=1">`,
    `<meta http-equiv="Content-Security-Policy" content="${policy}">`,
    `<link rel="icon" href="data:,">`,
    `<title>${titles[name]}</title>`,
    `<style>${style}</style>`,
    "</head>",
    "<body>",
    "<noscript>This page draws with JavaScript, which is switched off here.</noscript>",
    `<script>${script}</script>`,
    "</body>",
    "</html>",
    "",
  ].join("\n");
}

function digestOf(text: string): string {
  return `sha256-${createHash("sha256").update(text).digest("base64")}`;
}
