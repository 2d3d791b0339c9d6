/**
 * `raft doctor`: runs the checks of this folder, and ends with the code of the gravest problem.
 *
 * @module
 */
import { splitAddress } from "../../../address.ts";
import { optional, settings, text } from "../../../config/settings.ts";
import type { TlsFiles } from "../../../transport/credentials.ts";
import { surveyTimes } from "../../cluster/survey_times.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { type Check, fine } from "./check.ts";
import { reportChecks } from "./check_report.ts";
import { checkCluster, type StoredCluster } from "./cluster_checks.ts";
import { checkDirectory } from "./directory_checks.ts";
import { checkOpenFiles, checkSpace, checkSync, ClockCheck } from "./machine_checks.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { tlsFilesOf } from "../../tls_flags.ts";

/** The certificates that flags name, the cluster, and what its nodes show of themselves. */
async function checkSecured(
  context: CommandContext,
  files: TlsFiles,
  stored: StoredCluster,
): Promise<readonly Check[]> {
  const { CredentialChecks } = await import("../tls/credential_checks.ts");
  const checks = new CredentialChecks(context, (await context.runtime()).clock.wallMs());
  await checks.checkNamed(files);
  // Nobody can be asked with what cannot be read.
  const isUsable = checks.found.every(({ exit }) =>
    exit !== ExitCode.badData && exit !== ExitCode.notFound
  );
  if (!isUsable) return checks.found;
  checks.found.push(...await checkCluster(context, stored));
  const statuses = await (await context.cluster()).statusOfAll(surveyTimes(context));
  const answers = statuses.filter(({ status }) => status !== null);
  for (const { id, address } of answers) {
    await checks.checkServer(splitAddress(address)!, { name: `TLS of node ${id}`, files });
  }
  return checks.found;
}

/** `raft doctor` */
export const doctor = declareCommand({
  name: "doctor",
  summary: "Find out what is wrong: machine, data directory, cluster",
  description: "Each check says ok, warning or problem, and how to fix it. With --data it looks " +
    "at the directory of a node, which may be running, and at its disk: it writes, syncs and " +
    "removes a small file there, and changes nothing else. With --tls-dir it also checks the " +
    "certificates there, and those of the nodes.\n\nWarnings end with exit code 0, problems with " +
    "the code of the worst: 9 damaged data, 8 another cluster, 6 no quorum, 5 no endpoint " +
    "answers, 4 anything else.",
  examples: {
    "raft doctor -e 10.0.0.1:7238": "this machine and the cluster",
    "raft doctor --data /var/lib/raft": "and what a node stored here",
  },
  options: settings({
    data: optional(text({ placeholder: "DIR", summary: "The data directory of a node" })),
  }),
  async run(context, { options: { data } }) {
    const { host, program, style } = context;
    const runtime = await context.runtime();
    const clock = new ClockCheck(runtime);
    const checks: Check[] = [
      fine("program", `raft ${program.version} on ${runtime.name} ${runtime.version}`),
      await checkOpenFiles(host),
    ];
    let stored: StoredCluster = { clusterId: null, addresses: [] };
    if (data !== undefined) {
      const directory = await checkDirectory(context, data);
      stored = directory;
      checks.push(...directory.checks);
      if (directory.isThere) {
        checks.push(
          await checkSpace(host, data),
          await checkSync(runtime, data, directory.isWitness),
        );
      }
    }
    const files = tlsFilesOf(context.globals);
    const answers = files === undefined
      ? await checkCluster(context, stored)
      : await checkSecured(context, files, stored);
    checks.push(...answers, clock.end());
    return reportChecks(checks, style);
  },
});
