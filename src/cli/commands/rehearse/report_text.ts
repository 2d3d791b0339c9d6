/** Formats the report of `raft rehearse` as text. */
import { formatDuration } from "../../../base/text/units.ts";
import { counted } from "../../../base/text/counted.ts";
import type {
  RehearsalCheck,
  RehearsalFinding,
  RehearsalReport,
} from "../../../tools/rehearsal/rehearsal_report.ts";
import { labeledLines, type Style } from "../../format/style.ts";

type Row = readonly [label: string, text: string];

const PASSED: Readonly<Record<RehearsalCheck, string>> = {
  "old_snapshot": "reads the old snapshots",
  throws: "throws no exceptions",
  "same_rules": "behaves like the old code",
  deterministic: "is deterministic",
  "round_trip": "restores its own snapshots correctly",
  "way_back": "the old code reads its snapshots",
  speed: "is fast enough",
};

const SAME_STATE = "has the same state as the old code";

interface Options {
  readonly file: string;
  readonly oldPath: string | null;
  readonly style: Style;
}

export function reportText(report: RehearsalReport, { file, oldPath, style }: Options): string {
  const { faults, warnings, notes, next, checks, commands } = report;
  const passed = checks.filter((check) => !faults.some((fault) => fault.check === check)).map((
    check,
  ) => commands === 0 && check === "same_rules" ? SAME_STATE : PASSED[check]);
  const head: Row[] = [
    ["code", oldPath === null ? `${file} alone` : `${file} against ${oldPath}`],
    ...testedRows(report),
    ...passed.map((text, at): Row => [at === 0 ? "passed" : "", text]),
  ];
  const blocks = [
    head,
    ...next?.firstChange ? [findingRows("intended?", next.firstChange)] : [],
    ...warnings.map((warning) => findingRows("warning", warning)),
    ...faults.map((fault) => findingRows("FAULT", fault)),
    ...notes.length > 0 ? [notes.map((note): Row => ["note", note])] : [],
  ];
  const verdict = faults.length > 0
    ? `${counted(faults.length, "fault")}: do not deploy ${file}`
    : "no fault in " +
      `${commands > 0 ? counted(commands, "command") : "snapshots (no commands were tested)"}` +
      (oldPath === null ? ", but it was not compared with the old code" : "");
  return [...blocks.map((rows) => labeledLines(rows, style)), verdict].join("\n\n");
}

function testedRows(report: RehearsalReport): Row[] {
  const { origin, snapshotIndex, lastIndex, commands, ticks, logTime, sentBy, next } = report;
  const parts = [
    snapshotIndex > 0 ? [`the snapshot at index ${snapshotIndex}`] : [],
    lastIndex > snapshotIndex ? [`entries ${snapshotIndex + 1} to ${lastIndex}`] : [],
  ].flat();
  const rows: Row[] = [["from", `${origin}: ${parts.join(", and ") || "nothing"}`]];
  if (logTime !== null) {
    const second = (date: string): string => date.replace(/\.\d+/, "");
    const span = `${formatDuration(logTime.lastMs - logTime.firstMs)} of log time`;
    const when = sentBy === null
      ? `${formatDuration(logTime.firstMs)} after the cluster was created (the log has no dates)`
      : `sent from ${second(sentBy.first)} to ${second(sentBy.last)}, or earlier`;
    const what = counted(commands, "command") + (ticks > 0 ? ` and ${counted(ticks, "tick")}` : "");
    rows.push(["tested", `${what} covering ${span}, ${when}`]);
    const { old, new: own } = report.applyMs;
    const before = old === null ? "" : `, with the old code ${formatDuration(old)}`;
    if (own !== null) rows.push(["took", formatDuration(own) + before]);
  }
  const upgrade = next === null
    ? ""
    : `; after an upgrade to ${next.version}, the result changes for ` +
      `${counted(next.changedAnswers, "command")}`;
  return [...rows, ["version", `${report.version} is active${upgrade}`]];
}

function findingRows(label: string, finding: RehearsalFinding): Row[] {
  const { message, index, version, command, expected, found, stack = [], fix } = finding;
  const position = command !== undefined
    ? `at entry ${index}`
    : index === 0
    ? "before the first entry"
    : `after entry ${index}`;
  const rows: (readonly [string, string | undefined])[] = [
    [label, message],
    ["where", `${position}, as version ${version}`],
    ["command", command],
    ["expected", expected],
    ["found", found],
    ...stack.map((line): Row => ["", line]),
    ["fix", fix],
  ];
  return rows.filter((row): row is Row => row[1] !== undefined);
}
