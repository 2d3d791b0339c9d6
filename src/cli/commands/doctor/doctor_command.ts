/**
 * `raft doctor`: runs the checks in this folder, and exits with the code of the most serious
 * problem.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import { optional, settings, text } from "../../flags/settings.ts";
import type { TlsFiles } from "../../../wire/security/credentials.ts";
import { probeTimeouts } from "../../cluster/probe_timeouts.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { type CheckResult, ok } from "../checks/check.ts";
import { reportChecks } from "../checks/check_report.ts";
import { checkCluster, type StoredCluster } from "./cluster_checks.ts";
import { checkDirectory } from "./directory_checks.ts";
import { checkFsync, checkOpenFiles, checkSpace, ClockCheck } from "./machine_checks.ts";
import { checkRevocations } from "./revocation_checks.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { tlsFilesOf } from "../../tls_flags.ts";

/** Checks the local certificate files, then the cluster, then each node's certificate. */
async function checkWithTls(
  context: CommandContext,
  files: TlsFiles,
  stored: StoredCluster,
): Promise<readonly CheckResult[]> {
  const { CredentialChecks } = await import("../tls/credential_checks.ts");
  const checks = new CredentialChecks(context, (await context.runtime()).clock.wallMs());
  await checks.checkFlags(files);
  // The client cannot connect to any node if its certificate files are missing or invalid.
  const isUsable = checks.results.every(({ exit }) =>
    exit !== ExitCode.badData && exit !== ExitCode.notFound
  );
  if (!isUsable) return checks.results;
  checks.results.push(...await checkCluster(context, stored));
  const statuses = await (await context.cluster()).statusOfAll(probeTimeouts(context));
  const results = statuses.filter(({ status }) => status !== null);
  for (const { id, address } of results) {
    await checks.checkServer(splitAddress(address)!, { name: `TLS of node ${id}`, files });
  }
  const revocations = checkRevocations(results.map(({ status }) => status!), checks.revokedIds);
  return [...checks.results, ...revocations];
}

export const doctor = declareCommand({
  name: "doctor",
  summary: "Diagnose this machine, a data directory and the cluster",
  description: "Each check reports ok, warning or problem, and suggests a fix. With --data, it " +
    "also checks a node's data directory and disk; the node may be running. It writes, syncs " +
    "and removes one small file there, and changes nothing else. With --tls-dir, it also checks " +
    "the certificates in that directory and those of the nodes, and compares the nodes' " +
    "revocation lists.\n\nThe exit code is 0 if there " +
    "are only warnings. Otherwise it is the code of the most serious problem: 9 damaged data, 8 " +
    "wrong cluster, 6 no quorum, 5 no endpoint responds, 4 anything else.",
  examples: {
    "raft doctor -e 10.0.0.1:7238": "check this machine and the cluster",
    "raft doctor --data /var/lib/raft": "also check a data directory",
  },
  options: settings({
    data: optional(text({ placeholder: "DIR", summary: "The data directory of a node" })),
  }),
  async run(context, { options: { data } }) {
    const { host, program, style } = context;
    const runtime = await context.runtime();
    const clock = new ClockCheck(runtime);
    const checks: CheckResult[] = [
      ok("program", `raft ${program.version} on ${runtime.name} ${runtime.version}`),
      await checkOpenFiles(host),
    ];
    let stored: StoredCluster = { clusterId: null, addresses: [] };
    if (data !== undefined) {
      const directory = await checkDirectory(context, data);
      stored = directory;
      checks.push(...directory.checks);
      if (directory.exists) {
        checks.push(
          await checkSpace(host, data),
          await checkFsync(runtime, data, directory.isWitness),
        );
      }
    }
    const files = tlsFilesOf(context.globals);
    const results = files === undefined
      ? await checkCluster(context, stored)
      : await checkWithTls(context, files, stored);
    checks.push(...results, clock.checkForJump());
    return reportChecks(checks, style);
  },
});
