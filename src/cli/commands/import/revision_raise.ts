/**
 * The raise of a cluster's revisions above those of the store that is imported. Clients of that one
 * which go on running remember its revisions, and would wait here until they come.
 *
 * @module
 */
import { resultOf } from "../../../client/key_value/key_value_answer.ts";
import { explainNewerCommand } from "../../../client/key_value/key_value_client.ts";
import { DeniedError, InvalidRequestError, RefusedError } from "../../../errors.ts";
import { INDEX_LEAP, REVISION_LEAP } from "../../../limits.ts";
import { isFarAbove } from "../../../state_machine/key_value/undone_revisions.ts";
import type { Index } from "../../../types.ts";
import { encodeKvCommand } from "../../../wire/messages/kv_codec.ts";
import type { CommandContext } from "../../command.ts";

/** A restore leaps by less than such a raise. */
const OLDER_BACKUPS = "take a new backup: revisions and fencing tokens would go back with an " +
  "earlier one, unless it gets the last revision by raft snapshot restore --above";

/** The revisions to go on above. */
export interface OtherRevisions {
  /** That of the etcd, where the keys are of one. */
  readonly source: Index | undefined;
  /** That of `--above`. */
  readonly above: Index | undefined;
}

/**
 * Raises them in an empty store, or in any where the user says so.
 *
 * @returns What the user is to be told. A cluster that cannot or may not do it fails the import
 * only where the user has asked for it.
 */
export async function raiseRevision(
  context: CommandContext,
  other: OtherRevisions,
): Promise<string[]> {
  if (other.source === undefined && other.above === undefined) return [];
  const above = Math.max(other.source ?? 0, other.above ?? 0);
  const despiteKeys = other.above !== undefined;
  const command = encodeKvCommand({ type: "raiseRevision", above, despiteKeys });
  const cluster = await context.cluster();
  try {
    const proposed = cluster.propose(command, { timeoutMs: context.globals.timeoutMs });
    const { revision } = resultOf(await proposed.catch(explainNewerCommand), "history");
    if (!isFarAbove(revision, above)) return keptNotes(above, "it had keys");
    if (revision !== above + REVISION_LEAP) return [];
    const raised =
      `revisions go on from ${revision}, far above ${above}; earlier ones are compacted`;
    return revision < INDEX_LEAP / 2 ? [raised] : [raised, OLDER_BACKUPS];
  } catch (error) {
    const isRefused = error instanceof RefusedError || error instanceof DeniedError ||
      error instanceof InvalidRequestError;
    if (despiteKeys || !isRefused) throw error;
    return keptNotes(above, error.message);
  }
}

function keptNotes(above: Index, why: string): string[] {
  return [
    `the store keeps its own revisions, and that etcd was at ${above}: ${why}`,
    "clients of that etcd that go on running, such as Kubernetes' controllers, may miss changes " +
    "here without an error",
    "restart them, or raise the revisions before they come, which forgets the history here: " +
    `raft import --above ${above} /dev/null`,
  ];
}
