/**
 * Collects the license notices of the packages in a bundle. The list comes from the bundler's
 * inputs, so a new dependency needs no entry here.
 *
 * @module
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

/** Has the licenses of packages that are published without one, copied from their repositories. */
const SUPPLIED_LICENSES = "scripts/build/licenses";

export const NOTICE_SEPARATOR = `\n${"=".repeat(80)}\n\n`;

const byText = (one: string, other: string): number => one < other ? -1 : 1;

/** A generated module can contain another bundle. Its header comments list that bundle's inputs. */
function embeddedInputs(root: string, input: string): string[] {
  if (!/^src\/.*\/generated\//.test(input)) return [];
  const comments = readFileSync(join(root, input), "utf8").match(/^\/\/ .*/gm) ?? [];
  return comments.flatMap((line) => /\S*node_modules\/\S+$/.exec(line) ?? []);
}

function noticeOf(root: string, folder: string): string {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const filesMatching = (pattern: RegExp): string[] =>
    readdirSync(folder).filter((file) => pattern.test(file)).sort(byText)
      .map((file) => join(folder, file));
  const licenses = filesMatching(/^(?:licen[cs]e|copying)/i);
  if (licenses.length === 0) {
    const supplied = `${SUPPLIED_LICENSES}/${name}.txt`;
    if (!existsSync(join(root, supplied))) {
      throw new Error(`The bundled package ${name} has no license file: copy it to ${supplied}`);
    }
    licenses.push(join(root, supplied));
  }
  // The Apache license has no copyright line, and requires a copy of these files.
  const texts = [...filesMatching(/^(?:copyright|notice)/i), ...licenses]
    .map((file) => readFileSync(file, "utf8").replaceAll("\r\n", "\n").trimEnd());
  return `${name} ${version}: ${license}\n\n${texts.join("\n\n")}\n`;
}

/**
 * Returns the notices, sorted by package name. Throws if a package has no license text.
 *
 * @param inputs The files that the bundler read, relative to `root`.
 */
export function licenseNotices(root: string, inputs: readonly string[]): string {
  const folders = inputs.map((input) => input.replaceAll("\\", "/"))
    .flatMap((input) => [input, ...embeddedInputs(root, input)])
    .flatMap((input) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input) ?? []);
  const notices = [...new Set(folders)].map((folder) => noticeOf(root, resolve(root, folder)));
  return notices.sort(byText).join(NOTICE_SEPARATOR);
}
