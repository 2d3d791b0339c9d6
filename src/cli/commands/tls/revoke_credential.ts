/**
 * Revokes a credential, or undoes that, on the cluster and in the files of the CA's directory. A
 * result says "revoked" only after the cluster has committed the change.
 *
 * @module
 */
import { formatNodeIds, isOrAre } from "../../../base/text/counted.ts";
import { DeniedError, errorMessage, RefusedError } from "../../../base/errors.ts";
import { TLS_RELOAD_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { type Revocation, REVOCATION_FORMAT, type RevocationChange } from "../../../base/types.ts";
import { sendRevocations } from "../../../client/proposer.ts";
import { formatUtcDate } from "../../../wire/security/certificate_expiry.ts";
import { REVOKED_FILE } from "../../../wire/security/revocation_list.ts";
import { fetchMembership } from "../../cluster/member_change.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { alignColumns } from "../../format/draw_table.ts";
import { clusterSelection } from "../../line/cluster_selection.ts";
import { foreignReason } from "./foreign_credential.ts";
import {
  addToFiles,
  type ChangedFiles,
  keepsRevocations,
  removeFromFiles,
  wrongIssuerNotes,
} from "./revocation_files.ts";
import type { RevokedCredential } from "./revoked_credential.ts";

interface RevocationTarget {
  readonly credential: RevokedCredential;
  readonly ca: string;
}

/** The time in which a node loads its changed file, and reports that to the leader. */
const FILE_WAIT_MS = TLS_RELOAD_MS + 3_000;

const POLL_MS = 250;

const NO_FILES: ChangedFiles = { isNew: false, written: [] };

export async function revoke(
  context: CommandContext,
  target: RevocationTarget,
): Promise<CommandResult> {
  const { credential, ca } = target;
  const { id, kind, name } = credential;
  const runtime = await context.runtime();
  const what = describe(credential);
  const today = formatUtcDate(runtime.clock.wallMs());
  const comment = `${kind === "id" ? "" : `${what}, `}revoked on ${today}`;
  const writeFiles = (): Promise<ChangedFiles> => addToFiles(context, ca, { id, comment });
  if (!namesCluster(context)) {
    const files = await writeFiles();
    return {
      document: documentOf(target, { ...files, isOnCluster: false }),
      text: [`${files.isNew ? "added to" : "already in"} ${listOf(ca)}: ${what}`, `id: ${id}`],
      warnings: [...await wrongIssuerNotes(context.host.files, target), filesOnlyWarning(ca)],
    };
  }
  const before = await readList(context, { writeFiles, ca });
  const { members } = await fetchMembership(context);
  await send(context, { add: [{ id, name: name ?? "", source: "" }], remove: [] });
  const warnings = await wrongIssuerNotes(context.host.files, target);
  const { written } = !await keepsRevocations(runtime, ca) ? NO_FILES : await writeFiles().catch(
    (error) => {
      warnings.push(
        `the cluster has the revocation, but the files lack it: ${errorMessage(error)}`,
      );
      return NO_FILES;
    },
  );
  const down = members.filter(({ reachable }) => !reachable).map((member) => member.id);
  if (down.length > 0) {
    const who = `${formatNodeIds(down)} ${isOrAre(down.length)} unreachable`;
    warnings.push(`${who}: a node enforces the revocation after it has caught up`);
  }
  // The revocation is recorded in any case, because a file can lack its intermediate certificates.
  const reason = await foreignReason(context, credential);
  if (reason !== null) {
    warnings.forEach(context.warn);
    throw new CommandFailure(`The ${what} does not seem to belong to this cluster`, {
      exit: ExitCode.condition,
      applied: "yes",
      why: [reason, `this cluster has recorded the revocation of ${id} nevertheless`],
      fix: ["check the endpoints and the credentials, and revoke it on the cluster that issued it"],
    });
  }
  const isNew = !before.some((entry) => entry.id === id);
  return {
    document: documentOf(target, { isNew, written, isOnCluster: true }),
    text: [`${isNew ? "revoked" : "already revoked"}: ${what}`, `id: ${id}`],
    warnings,
  };
}

export async function undoRevocation(
  context: CommandContext,
  target: RevocationTarget,
): Promise<CommandResult> {
  const { credential, ca } = target;
  // A certificate is also revoked by its serial number.
  const ids = credential.chain[0]?.ids ?? [credential.id];
  const what = describe(credential);
  const writeFiles = (): Promise<ChangedFiles> => removeFromFiles(context, ca, ids);
  if (!namesCluster(context)) {
    const files = await writeFiles();
    return {
      document: documentOf(target, { ...files, isOnCluster: false }),
      text: `${files.isNew ? "removed from" : "not in"} ${listOf(ca)}: ${what}`,
      warnings: [filesOnlyWarning(ca)],
    };
  }
  const before = await readList(context, { writeFiles, ca });
  const runtime = await context.runtime();
  // The files come first, because the cluster keeps an id as long as a node's file lists it.
  const { written } = await keepsRevocations(runtime, ca) ? await writeFiles() : NO_FILES;
  const change = { add: [], remove: ids.map((id) => ({ id, name: "", source: "" })) };
  await sendUndo(context, change, written.length > 0 ? FILE_WAIT_MS : 0);
  const isNew = before.some(({ id }) => ids.includes(id));
  return {
    document: documentOf(target, { isNew, written, isOnCluster: true }),
    text: `${isNew ? "no longer revoked" : "was not revoked"}: ${what}`,
  };
}

export async function listRevocations(context: CommandContext): Promise<CommandResult> {
  const revoked = (await send(context, { add: [], remove: [] })).map(({ id, name, source }) => ({
    id,
    name: name === "" ? null : name,
    source: source === "" ? "command" : "file",
  }));
  const rows = revoked.map(({ id, name, source }) => [name ?? "-", source, id]);
  const columns = ["name", "source", "id"];
  const lines = alignColumns([columns.map((name) => name.toUpperCase()), ...rows]);
  const text = rows.length === 0 ? "nothing is revoked" : lines;
  return { document: { revoked }, text, table: { columns, rows } };
}

/** False on a machine that only keeps the CA. */
function namesCluster(context: CommandContext): boolean {
  return context.connection.tls !== undefined ||
    clusterSelection(context).some(({ field }) => field.flag === "endpoints");
}

async function send(
  context: CommandContext,
  change: RevocationChange,
  timeoutMs: number = context.remainingMs(),
): Promise<readonly Revocation[]> {
  return await (await context.cluster())[sendRevocations](change, { timeoutMs });
}

/** Reads the list. If the cluster has none yet, this changes the files instead, and then throws. */
async function readList(
  context: CommandContext,
  { writeFiles, ca }: { readonly writeFiles: () => Promise<unknown>; readonly ca: string },
): Promise<readonly Revocation[]> {
  try {
    return await send(context, { add: [], remove: [] });
  } catch (cause) {
    // The only other reason to refuse a read is the cluster's data format.
    if (!(cause instanceof RefusedError) || cause instanceof DeniedError) throw cause;
    const hasFiles = await keepsRevocations(await context.runtime(), ca);
    if (hasFiles) await writeFiles();
    const copyFix = `or copy ${listOf(ca)}, which was updated, to the TLS directory of every node`;
    throw new CommandFailure("The cluster was not changed: each node enforces only its own file", {
      exit: ExitCode.refused,
      why: [`the cluster's revocation list needs data format ${REVOCATION_FORMAT}`, ...cause.why],
      fix: ["finish the upgrade of every node, and try again", ...hasFiles ? [copyFix] : []],
      cause,
    });
  }
}

/** Retries for `waitMs` while a node still has the previous content of its file. */
async function sendUndo(
  context: CommandContext,
  change: RevocationChange,
  waitMs: number,
): Promise<void> {
  const { clock } = await context.runtime();
  const [endMs, timeoutMs] = [clock.nowMs() + waitMs, context.remainingMs()];
  for (;;) {
    try {
      return void await send(context, change, timeoutMs);
    } catch (error) {
      if (!(error instanceof RefusedError) || clock.nowMs() >= endMs) throw error;
    }
    context.reportWaiting(`the nodes to load ${REVOKED_FILE}`);
    await pause(POLL_MS, { clock, signal: context.signal });
  }
}

function describe({ kind, name }: RevokedCredential): string {
  return name === null ? kind : `${kind} of ${JSON.stringify(name)}`;
}

function listOf(ca: string): string {
  return `${ca}/${REVOKED_FILE}`;
}

function filesOnlyWarning(ca: string): string {
  return "no cluster was changed: run this command as an operator, with --endpoints, or copy " +
    `${listOf(ca)} to the TLS directory of the nodes`;
}

function documentOf(
  { credential: { id, kind, name }, ca }: RevocationTarget,
  { isNew, written, isOnCluster }: ChangedFiles & { readonly isOnCluster: boolean },
): CommandResult["document"] {
  return { id, kind, name, new: isNew, onCluster: isOnCluster, list: listOf(ca), files: written };
}
