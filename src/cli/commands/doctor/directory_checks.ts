/**
 * The data directory checks of `raft doctor`: ownership, permissions, node identity and integrity
 * of the stored data. These checks do not modify the directory.
 *
 * @module
 */
import { snapshotAdvice } from "../../cluster/machine_view.ts";
import type { HostProcess } from "../../../base/runtime/process.ts";
import { describeVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import { findAccessError } from "../../../core/storage/directory/foreign_files.ts";
import { newestSnapshot } from "../../../server/inspection/directory_contents.ts";
import type { DirectoryReport } from "../../../server/inspection/verify_directory.ts";
import { versionsNeededBy } from "../../../core/storage/needed_versions.ts";
import { flagsText, storeFlags } from "../../../base/advice/tls_advice.ts";
import { MACHINE_VERSION_MIN } from "../../../base/types.ts";
import { shellPath } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { problemText, readReport } from "../log/data_directory.ts";
import { findBlockingProblem } from "../log/directory_advice.ts";
import { logText, tailText } from "../log/report_fields.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";
import type { StoredCluster } from "./cluster_checks.ts";
import { COPY_SETTINGS_FIX } from "../../../base/advice/server_advice.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";

/** Permission bits for the group and for other users. */
const OTHERS = 0o077;

export interface DirectoryChecks extends StoredCluster {
  readonly checks: readonly CheckResult[];
  readonly exists: boolean;
  readonly isWitness?: boolean;
}

export async function checkDirectory(
  context: CommandContext,
  path: string,
): Promise<DirectoryChecks> {
  const unusable = await findAccessError((await context.runtime()).files, path);
  const owners = unusable === null ? null : [problem("owner", toErrorReport(unusable))];
  let report: DirectoryReport;
  try {
    report = await readReport(context, path, { isThorough: true });
  } catch (error) {
    const { exit, message, fix } = toErrorReport(error);
    if (exit === ExitCode.failed) throw error;
    const check = problem("data directory", { message, fix, exit });
    const exists = exit !== ExitCode.notFound;
    return { checks: owners ?? [check], clusterId: null, addresses: [], exists };
  }
  // If wrong ownership makes files unreadable, the other checks would report them again as damage.
  const checks = owners !== null && report.problems.some(({ kind }) => kind === "unreadable")
    ? owners
    : [
      checkIdentityAndLock(report, path),
      ...owners ?? await checkOwner(context.host, path),
      checkContents(report, path),
      ...checkNeededVersions(report),
    ];
  const addresses = report.identity?.members.map(({ address }) => address) ?? [];
  const { clusterId, isWitness = false } = report.identity ?? {};
  return { checks, clusterId: clusterId || null, addresses, exists: true, isWitness };
}

/** Reports the node that the directory belongs to, and the process that is using it. */
function checkIdentityAndLock({ identity, holder }: DirectoryReport, path: string): CheckResult {
  const pid = holder?.pid ?? null;
  const by = pid === null ? "another process" : `process ${pid}`;
  const use = holder === null ? "not in use" : `in use by ${by}`;
  if (identity === null) {
    return problem("data directory", {
      message: `"${path}" has no readable identity file, which stores the node id and cluster ` +
        `id; the directory is ${use}`,
      fix: [`list the damage: raft log verify ${shellPath(path)}`],
      exit: ExitCode.badData,
    });
  }
  const { nodeId, clusterName, removed, born, formatVersion } = identity;
  const roleText = identity.isWitness ? "witness" : "node";
  const text = `${roleText} ${nodeId} of cluster "${clusterName}", format ${formatVersion}, ${use}`;
  if (removed) {
    const flags = identity.isWitness ? ["--witness"] : storeFlags(identity.machineKind);
    const reminder = identity.isWitness ? [] : [COPY_SETTINGS_FIX];
    return problem("data directory", {
      message: `${text}: the node was removed from its cluster`,
      fix: [
        `rejoin with an empty data directory: raft start${flagsText(flags)} --join`,
        ...reminder,
      ],
      exit: ExitCode.denied,
    });
  }
  if (born) return ok("data directory", text);
  return warning("data directory", `${text}: it has not formed or joined a cluster yet`, [
    "start the other nodes listed in its --peers or --join",
  ]);
}

async function checkOwner(host: HostProcess, path: string): Promise<CheckResult[]> {
  const owner = await host.resources.ownership(path);
  if (owner === null) return [];
  if (!owner.isOwn) {
    return [warning("owner", `"${path}" belongs to another user`, [
      "run the node and this command as the owner of the directory",
    ])];
  }
  if ((owner.mode & OTHERS) === 0) {
    return [ok("owner", "the directory belongs to this user, and other users cannot read it")];
  }
  return [warning("owner", `other users can access "${path}" (mode ${owner.mode.toString(8)})`, [
    `restrict access: chmod 700 ${shellQuote(path)}`,
  ])];
}

function checkContents(report: DirectoryReport, path: string): CheckResult {
  const { problems, tornTail } = report;
  const [first] = problems;
  if (first !== undefined) {
    const more = problems.length === 1 ? "" : `, and ${problems.length - 1} more`;
    const obstacle = findBlockingProblem(report);
    if (obstacle !== null) {
      const { verdict, fix } = obstacle;
      const exit = obstacle.exit === ExitCode.failed ? ExitCode.condition : obstacle.exit;
      const message = `${verdict}: ${problemText(obstacle.problem)}${more}`;
      return problem("stored data", { message, fix, exit });
    }
    return problem("stored data", {
      message: `damaged: ${problemText(first)}${more}`,
      fix: [`list all damage and the repair steps: raft log verify ${shellPath(path)}`],
      exit: ExitCode.badData,
    });
  }
  if (!tornTail) return ok("stored data", `intact: ${logText(report)}`);
  return warning("stored data", tailText(report), [
    "no action is needed: the node truncates the incomplete record when it starts",
  ]);
}

/**
 * Reports the state machine versions that the stored data needs, if the version was ever upgraded.
 */
function checkNeededVersions({ log, snapshots, identity }: DirectoryReport): CheckResult[] {
  if (identity?.isWitness === true) return [];
  const needed = versionsNeededBy(log, newestSnapshot(snapshots)?.meta ?? null);
  if (needed === null || needed.newest === MACHINE_VERSION_MIN) return [];
  const end = needed.oldest === needed.newest || identity === null
    ? ""
    : "; before you delete the code of older versions, take a snapshot while the node runs: " +
      `${snapshotAdvice([identity.nodeId])}`;
  return [
    ok(
      "stored rules",
      `the stored data requires ${describeVersions(needed)} of the state machine${end}`,
    ),
  ];
}
