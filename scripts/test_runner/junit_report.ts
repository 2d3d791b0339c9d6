import type { TestCase } from "./stage.ts";

/** Matches a start, end or empty tag. The text between tags is not needed. */
const tagPattern = /<(\/?)(testsuites|testsuite|testcase|failure|error|skipped)\b([^>]*?)(\/?)>/g;
const attributePattern = /([\w-]+)="([^"]*)"/g;

function decode(text: string): string {
  return text
    .replace(/&#(\d+);/g, (_, code: string) => String.fromCodePoint(Number(code)))
    .replaceAll("&lt;", "<")
    .replaceAll("&gt;", ">")
    .replaceAll("&quot;", '"')
    .replaceAll("&apos;", "'")
    .replaceAll("&amp;", "&");
}

function readAttributes(text: string): Map<string, string> {
  const attributes = new Map<string, string>();
  for (const [, name = "", value = ""] of text.matchAll(attributePattern)) {
    attributes.set(name, decode(value));
  }
  return attributes;
}

/** Sets the outcome of the open test case from one of its child tags. */
function applyVerdict(open: TestCase, tag: string, attributes: Map<string, string>): void {
  if (tag === "failure" || tag === "error") {
    open.outcome = "failed";
    const message = attributes.get("message");
    if (message) open.reason = message;
  }
  if (tag === "skipped" && open.outcome === "passed") {
    open.outcome = "skipped";
    const message = attributes.get("message");
    if (message) open.reason = message.toLowerCase();
  }
}

/**
 * Parses the JUnit reports of `bun test` and `deno test`. The result includes suites, which Deno
 * reports as tests.
 *
 * Bun nests a `testsuite` for the file and for each `describe`. Deno joins the names with " > "
 * instead, so they are split here. Both escape ">" in attributes, so the first ">" ends a tag.
 */
export function parseJunit(xml: string): TestCase[] {
  const cases: TestCase[] = [];
  const suites: string[] = [];
  let open: TestCase | undefined;
  for (const [, closing, tag = "", rest = "", empty] of xml.matchAll(tagPattern)) {
    const attributes = readAttributes(rest);
    if (tag === "testsuite") {
      if (closing) suites.pop();
      else if (!empty) suites.push(attributes.get("name") ?? "");
    } else if (tag === "testcase") {
      if (!closing) {
        // The outermost suite is the file.
        const name = (attributes.get("name") ?? "").split(" > ");
        const file = attributes.get("file") ?? suites[0] ?? "";
        open = { file, path: [...suites.slice(1), ...name], outcome: "passed" };
      }
      if ((closing || empty) && open) {
        cases.push(open);
        open = undefined;
      }
    } else if (!closing && open) {
      applyVerdict(open, tag, attributes);
    }
  }
  return cases;
}
