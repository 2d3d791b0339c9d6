/** Advice for a stale snapshot that lacks entries of the log of its node. */
import { cliOnlyAdvice, type Words } from "../../base/advice.ts";
import { RefusedError } from "../../base/errors.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import type { ClusterId, Index, NodeId } from "../../base/types.ts";
import { flagsText, secretFileIn, withSecretFile } from "../../base/advice/tls_advice.ts";

interface SourceNode {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly lastIndex: Index;
  /** Only the node itself knows the path of its data directory. */
  readonly dataPath?: string;
  /** The flags for TLS and the store. */
  readonly flags?: readonly string[];
}

/** The copy listens on this address, where no node of the old cluster can reach it. */
const COPY_ADDRESS = "127.0.0.1:7299";

/**
 * Returns the advice for saving all of a node's log while the cluster has no quorum. The steps
 * recover a copy of the data directory, so the old cluster can still resume.
 */
export function saveWholeLogFix(node: SourceNode): Words[] {
  const { nodeId, clusterId, lastIndex, dataPath = "DIR" } = node;
  // The index in the name keeps the steps from reusing an older copy.
  const copyPath = `raft-copy-${lastIndex}`;
  const copy = `--data ${copyPath} --id ${nodeId}`;
  return [
    "if a majority of the voters can run, start them, and try again",
    cliOnlyAdvice(
      `otherwise, to save the whole log, stop node ${nodeId} and copy its data directory` +
        (node.dataPath === undefined ? " DIR" : ""),
      `cp -a ${shellQuote(dataPath)} ${copyPath}`,
    ),
    cliOnlyAdvice(
      "turn the copy into a cluster",
      `raft recover apply ${copy} --confirm ${clusterId}`,
    ),
    ...saveCopySteps({ nodeId, copyPath, flags: node.flags ?? [] }),
  ];
}

/**
 * Returns the steps that start a recovered copy of a data directory and save a snapshot of it.
 * `flags` are the node's settings that the copy needs.
 */
export function saveCopySteps(
  { nodeId, copyPath, flags }: {
    readonly nodeId: NodeId;
    readonly copyPath: string;
    readonly flags: readonly string[];
  },
): Words[] {
  const copy = `--data ${shellQuote(copyPath)} --id ${nodeId} --listen ${COPY_ADDRESS}`;
  const machine = flags.includes("--state-machine") || flags.includes("--store")
    ? ""
    : ", except a custom --state-machine";
  const hasTls = flags.some((flag) => flag.startsWith("--tls-"));
  // `env -i` hides RAFT_SECRET, and as an argument of `env` it would appear in the process list.
  const temporary = `${copyPath}.secret`;
  const copyFlags = withSecretFile(flags, temporary);
  const secretFile = secretFileIn(copyFlags);
  const needsFile = secretFile === temporary;
  const saveSecret = cliOnlyAdvice(
    "save the cluster secret in a private file",
    `(umask 077 && printenv RAFT_SECRET > ${shellQuote(temporary)})`,
  );
  const secretFlag = secretFile === "" ? "" : ` --secret-file ${shellQuote(secretFile)}`;
  return [
    ...needsFile ? [saveSecret] : [],
    // With the node's RAFT_BACKUP, the copy would write backups that compete with the cluster's own.
    // Without the pause, it would run the effects that the cluster runs after it has resumed.
    {
      program: `start the copy with dataPath "${copyPath}", listen "${COPY_ADDRESS}", ` +
        'formation { kind: "existing" } and pauseEffects: true, without backup or discovery',
      command: `start the copy without the node's other settings${machine}: ` +
        `env -i PATH="$PATH" raft start ${copy} --pause-effects${flagsText(copyFlags)}`,
    },
    cliOnlyAdvice(
      `save its data${hasTls ? ", using your client certificate" : ""}`,
      `raft snapshot save FILE -e ${COPY_ADDRESS}${secretFlag}`,
    ),
    `stop the copy, ${needsFile ? "delete the secret's file, " : ""}and start node ${nodeId} again`,
  ];
}

/** Creates the refusal of a snapshot from a node that has not applied its whole log. */
export function incompleteStateError(
  node: SourceNode & { readonly appliedIndex: Index; readonly commitIndex: Index },
): RefusedError {
  const { nodeId, appliedIndex, commitIndex, lastIndex } = node;
  return new RefusedError(
    `Cannot take a snapshot of node ${nodeId}: it could lack acknowledged writes`,
    [
      `the node has applied its log up to index ${appliedIndex}, and the log ends at ${lastIndex}`,
      appliedIndex < commitIndex
        ? `the entries up to index ${commitIndex} are committed, but the node is not applying them`
        : "the node has not caught up with a leader since it started",
    ],
    { fix: saveWholeLogFix(node) },
  );
}
