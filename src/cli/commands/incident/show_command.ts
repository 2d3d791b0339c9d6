/**
 * `raft incident show`: prints a report of a saved incident, and provides a web page that replays
 * it.
 *
 * @module
 */
import { checkFree } from "../../../server/backup/destination/saved_file.ts";
import { integer, optional, settings, text, toggle } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { type IncidentReport, WEIGHTS } from "../../../tools/incident/report/report.ts";
import { dayAndTime } from "../../../tools/incident/report/wording.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { onStopSignals } from "../../terminal.ts";
import { readIncidentFile } from "./read_incident_file.ts";

const HOST = "127.0.0.1";

function incidentReportResult(
  report: IncidentReport,
): CommandResult & { readonly text: readonly string[] } {
  const { startsAtMs, durationMs, verdict, outages, episodes, limits, moments, nodes } = report;
  const timeOf = (atMs: number): string => new Date(startsAtMs + atMs).toISOString();
  const wordOf = (weight: number): string => Object.keys(WEIGHTS)[weight]!;
  const names = nodes.filter(({ name }) => name !== "").map(({ id, name }) =>
    `Node ${id} is ${name}.`
  );
  const notes = [...limits, ...names];
  return {
    document: {
      from: timeOf(0),
      to: timeOf(durationMs),
      durationMs,
      verdict,
      limits: [...limits],
      nodes: nodes.map(({ id, name, runs }) => ({
        id,
        name: name || null,
        isRecorded: runs.length > 0,
      })),
      recoveries: report.recoveries.map(({ atMs, event, index, text }) => (
        { time: timeOf(atMs), event, index, text }
      )),
      outages: outages.map((outage) => ({
        time: timeOf(outage.span[0]),
        atMs: outage.span[0],
        untilMs: outage.span[1],
        durationMs: outage.durationMs,
        certainty: outage.certainty,
        isOngoing: outage.isOngoing,
        cause: outage.cause,
        nodes: [...outage.nodes],
        text: outage.headline,
      })),
      episodes: episodes.map(({ span: [atMs, untilMs], weight, sentences }) => (
        { time: timeOf(atMs), atMs, untilMs, weight: wordOf(weight), sentences: [...sentences] }
      )),
      moments: moments.map(({ kind, atMs, untilMs = null, nodes, weight, text }) => (
        { time: timeOf(atMs), atMs, untilMs, kind, nodes: [...nodes], weight: wordOf(weight), text }
      )),
    },
    text: [
      verdict,
      ...episodes.flatMap(({ span, sentences }) => [
        "",
        `${dayAndTime(startsAtMs + span[0])} UTC`,
        ...sentences.map((sentence) => `  ${sentence}`),
      ]),
      ...(notes.length > 0 ? ["", ...notes] : []),
    ],
  };
}

/** Prints the result, then serves the page until SIGINT or SIGTERM. */
async function serveReportPage(
  context: CommandContext,
  { page, port, result }: { page: string; port: number; result: CommandResult },
): Promise<void> {
  const { servePages } = await import("../../../server/pages/page_server.ts");
  const { html } = await import("../../../server/pages/browser_pages.ts");
  const { network, clock } = await context.runtime();
  const missing = {
    status: 404,
    contentType: "text/plain",
    body: "Not found. The incident report is at /\n",
  };
  const respond = (path: string) => Promise.resolve(path === "/" ? html(page) : missing);
  const onUnsupported = (): void => context.info("Every user of this machine can open the page");
  const options = { network, clock, respond, ownUserOnly: { onUnsupported } };
  const server = await servePages({ host: HOST, port }, options);
  let release = (): void => {};
  const stopped = new Promise((stop) => release = onStopSignals(context, stop));
  try {
    const url = `http://${HOST}:${server.port}/`;
    const text = [
      ...result.text as readonly string[],
      "",
      `To replay the incident in a browser, open ${url}`,
    ];
    await context.print({ document: { ...result.document, url }, text });
    context.info("Ctrl-C stops the server; to view the page on another machine, use --html PAGE");
    await stopped;
  } finally {
    release();
    await server.close();
  }
}

export const incidentShow = declareCommand({
  name: "incident show",
  summary: "Explain a saved incident and replay it in a browser",
  description: "Prints the impact on writes, its cause and a timeline. Then serves a page on " +
    "127.0.0.1 that replays the incident, until Ctrl-C. With --json, the command prints the " +
    "summary and all events, and exits unless --port is given. If FILE is -, it reads standard " +
    "input.",
  examples: {
    "raft incident show night.incident":
      "print the report, and the address of a page that replays it",
    "raft incident show night.incident --html night.html": "write a page that you can share",
    "raft incident show night.incident --json": "print all events as JSON",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "A file written by raft incident save" }),
  }),
  options: settings({
    html: optional(text({
      placeholder: "PAGE",
      summary: "Write the page to this file and exit; - is standard output",
    })),
    overwrite: toggle({ summary: "Replace the --html file if it exists" }),
    port: optional(integer({
      placeholder: "PORT",
      summary: "Serve the page on this port (default: any free port)",
      max: 65_535,
    })),
  }),
  async run(context, { arguments: { file }, options: { html, overwrite, port } }) {
    if (html !== undefined && port !== undefined) {
      throw new UsageError(
        "Cannot use --port with --html: --html writes a file and does not start a server",
      );
    }
    const { host, isJson, globals } = context;
    if (html !== undefined && html !== "-") {
      await checkFree(await context.runtime(), { path: html, overwrite });
    }
    const { openIncident } = await import("../../../tools/incident/incident_file.ts");
    const { buildReport } = await import("../../../tools/incident/report/build_report.ts");
    const report = await buildReport(await openIncident(await readIncidentFile(context, file)));
    const result = incidentReportResult(report);
    const isForProgram = isJson || globals.field !== undefined;
    if (isForProgram && html === undefined && port === undefined) return result;
    const page = (await import("../../../server/pages/incident_page.ts")).incidentPage(report);
    if (html === undefined) await serveReportPage(context, { page, port: port ?? 0, result });
    else if (html === "-") await host.standardOutput.write(page);
    else {
      await host.files.replace(html, page);
      const text = [...result.text, "", `Wrote ${html}: open it in a browser`];
      return { document: { ...result.document, page: html }, text };
    }
    return { document: result.document, isPrinted: true };
  },
});
