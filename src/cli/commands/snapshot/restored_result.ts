/**
 * The result that `raft snapshot restore` and `raft backup restore` print.
 *
 * @module
 */
import { COPY_SETTINGS_FIX } from "../../../base/advice/server_advice.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import {
  flagsText,
  SECRET_PLACEHOLDER,
  storeFlags,
  TLS_PLACEHOLDER,
} from "../../../base/advice/tls_advice.ts";
import { CLUSTER_DEFAULT } from "../../flags/start_settings.ts";
import { formatSize } from "../../../base/text/units.ts";
import { isRootOwned } from "../../../core/storage/directory/foreign_files.ts";
import type { RestoredDirectory } from "../../../server/repair/restore_directory.ts";
import { MachineKind, machineVersionOf, type NodeId } from "../../../base/types.ts";
import { shellPath } from "../../bytes_text.ts";
import type { JsonObject } from "../../format/json.ts";
import { machineVersionText } from "../log/command_decoding.ts";
import type { CommandContext } from "../../command.ts";
import { flagsOfTls, hasCertificateFlag, secretSourceOf } from "../../tls_flags.ts";
import { integer, optional } from "../../flags/settings.ts";

interface RestoredNode extends RestoredDirectory {
  readonly id: NodeId;
  readonly data: string;
  readonly clusterName: string;
  readonly machineKind: MachineKind | undefined;
}

const RESUME_EFFECTS_STEP = "the effects of a typed state machine are paused; unless this " +
  "cluster is a copy, resume them after the start: raft work resume";

export const aboveSetting = optional(integer({
  placeholder: "REVISION",
  summary: "Start new revisions above this number, such as the last revision that clients saw",
  min: 0,
}));

/** Returns the credential flags for the restored node. A snapshot records only whether it had TLS. */
function credentialText({ globals, host }: CommandContext, usedTls: boolean): string {
  if (hasCertificateFlag(globals)) return usedTls ? flagsText(TLS_PLACEHOLDER) : "";
  const secret = secretSourceOf(globals);
  if (secret !== undefined) return flagsText(flagsOfTls(secret, host.files));
  return usedTls
    ? `${flagsText(SECRET_PLACEHOLDER)}  # with your own CA:${flagsText(TLS_PLACEHOLDER)}`
    : "";
}

export async function restoredResult(
  context: CommandContext,
  node: RestoredNode,
): Promise<{ document: JsonObject; text: string[]; notes: string[] }> {
  const { id, data, clusterName, from, index, revision, totalBytes, clusterId } = node;
  const { lastIncludedTerm: term } = from;
  const inTerm = index === from.lastIncludedIndex ? `, term ${term}` : "";
  const needs = machineVersionText(from.configuration);
  const { files } = await context.runtime();
  const hasOwnMachine = needs !== "" || node.machineKind === MachineKind.custom;
  const flag = (hasOwnMachine ? " --state-machine FILE" : "") +
    flagsText(storeFlags(node.machineKind)) +
    credentialText(context, from.usesTls === true);
  const name = clusterName === CLUSTER_DEFAULT ? "" : ` --cluster ${shellQuote(clusterName)}`;
  return {
    document: {
      id,
      data,
      cluster: clusterName,
      clusterId,
      index,
      term,
      revision,
      bytes: totalBytes,
      formerClusterId: from.clusterId,
      machineVersion: machineVersionOf(from.configuration),
    },
    text: [
      `restored node ${id} of the new cluster ${clusterName} ${clusterId} in ${data}: ` +
      `${formatSize(totalBytes)} up to index ${index}${inTerm}; its newest revision is ` +
      `${revision}${needs}`,
      `next: raft start --id ${id} --data ${shellPath(data)}${name} --listen HOST:PORT${flag}`,
      "then, on other machines, with empty directories: " +
      `raft start --id N --cluster ${shellQuote(clusterName)} ` +
      `--join HOST:PORT --listen HOST:PORT${flag}`,
      COPY_SETTINGS_FIX,
      ...hasOwnMachine ? [RESUME_EFFECTS_STEP] : [],
    ],
    notes: await isRootOwned(files, data) ? [rootOwnerNote(data)] : [],
  };
}

/**
 * Returns the note that advises `chown` for a data directory that belongs to root. That happens if
 * root created it outside any other user's directory.
 */
export function rootOwnerNote(path: string): string {
  return "the directory belongs to root; if the node runs as another user, first run: chown -R " +
    `USER: ${shellQuote(path)}`;
}
