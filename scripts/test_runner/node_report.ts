import type { TestCase } from "./stage.ts";

/** Name prefix of the marker test that precedes the tests of each file. The path follows it. */
export const FILE_MARK = "file: ";

/** One finished test or suite. Children are reported before their parents. */
interface ReportLine {
  ok: boolean;
  name: string;
  nesting: number;
  skip?: string;
  error?: string;
}

/** A line whose `path` grows as its enclosing suites are reported. */
interface Pending extends ReportLine {
  file: string;
  path: string[];
}

function toCase(line: Pending): TestCase {
  const { file, path } = line;
  if (line.skip !== undefined && (line.ok || line.skip.startsWith("todo"))) {
    return { file, path, outcome: "skipped", ...(line.skip === "" ? {} : { reason: line.skip }) };
  }
  if (line.ok) return { file, path, outcome: "passed" };
  return { file, path, outcome: "failed", reason: line.error ?? "" };
}

/** Parses the output of node_reporter.mjs for a run of run_together.ts. */
export function parseNodeReport(text: string): TestCase[] {
  const lines: Pending[] = [];
  let file = "";
  for (const row of text.split("\n").filter((row) => row !== "")) {
    const line = JSON.parse(row) as ReportLine;
    if (line.nesting === 0 && line.name.startsWith(FILE_MARK)) {
      file = line.name.slice(FILE_MARK.length);
      continue;
    }
    for (let i = lines.length - 1; i >= 0; i--) {
      const child = lines[i];
      // The deeper lines directly before this line are its descendants.
      if (child === undefined || child.nesting <= line.nesting) break;
      child.path.unshift(line.name);
    }
    lines.push({ ...line, file, path: [line.name] });
  }
  return lines.map(toCase);
}
