/**
 * Bundles a page of src/tools/browser into one HTML file with its styles and script. The content
 * security policy lets the page connect only to its own server.
 *
 * @module
 */
import { build } from "esbuild";
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { licenseNotices } from "./license_notices.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** The titles of the shipped pages, by folder name in src/tools/browser. */
export const pages = {
  live: "Raft: the cluster",
  learn: "Raft: learn",
  incident: "Raft: an incident",
} as const;

/** The `samples` page shows the drawings in every state, for tests and development. */
const titles = { ...pages, samples: "Raft: drawings" } as const;

export type PageName = keyof typeof titles;

export async function bundlePage(name: PageName): Promise<string> {
  return (await buildPage(name)).html;
}

/** Also returns the paths of the files that the page was built from. */
export async function buildPage(name: PageName): Promise<{ html: string; inputs: string[] }> {
  const tree = name === "samples" ? "tests" : "src";
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: [`${tree}/tools/browser/${name}/${name}_entry.tsx`],
    outdir: "out",
    write: false,
    metafile: true,
    bundle: true,
    minify: true,
    // A comment in the bundle would contain the path of the build folder.
    legalComments: "none",
    // A web server can override the page's encoding. Non-ASCII text would then no longer match the
    // digests below, and the browser would not run the script.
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
  const inputs = Object.keys(metafile.inputs);
  const html = [
    "<!doctype html>",
    `<html lang="en">`,
    "<head>",
    `<meta charset="utf-8">`,
    `<meta name="viewport" content="width=device-width, initial-scale=1">`,
    `<meta http-equiv="Content-Security-Policy" content="${policy}">`,
    `<link rel="icon" href="data:,">`,
    `<title>${titles[name]}</title>`,
    `<style>${style}</style>`,
    `<!--\n${licenseNotices(root, inputs)}-->`,
    "</head>",
    "<body>",
    "<noscript>This page needs JavaScript, which is disabled in this browser.</noscript>",
    `<script>${script}</script>`,
    "</body>",
    "</html>",
    "",
  ].join("\n");
  return { html, inputs };
}

function digestOf(text: string): string {
  return `sha256-${createHash("sha256").update(text).digest("base64")}`;
}
