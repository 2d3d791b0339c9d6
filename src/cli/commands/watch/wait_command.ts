/** The `raft wait` commands, which poll the cluster or watch a key until a condition is true. */
import { isSameBytes } from "../../../base/bytes.ts";
import type { Membership } from "../../../client/administration/membership.ts";
import { blocksDeployment } from "../../../client/health/finding.ts";
import { isSafeToStop } from "../../../client/health/safe_to_stop.ts";
import { verdictFields } from "../../../client/health/verdict_text.ts";
import type { KeyValueWatch } from "../../../client/key_value/key_value_watch.ts";
import { choice, data, integer, optional, settings, text } from "../../flags/settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { counted } from "../../../base/text/counted.ts";
import { DeniedError, RaftError } from "../../../base/errors.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { isFarAbove } from "../../../stores/key_value/undone_revisions.ts";
import type { Index, NodeId } from "../../../base/types.ts";
import { keyBytes, keyFields, printable, toBytes, valueFields } from "../../bytes_text.ts";
import { reserveReadTime } from "../../../client/health/check_health.ts";
import { checkHealth, type HealthCheck } from "../../cluster/cluster_health.ts";
import { buildClusterView } from "../../cluster/cluster_view.ts";
import { lastRevision } from "../../cluster/last_revision.ts";
import { fetchMemberStatus } from "../../cluster/own_status.ts";
import { pollTimeouts } from "../../cluster/probe_timeouts.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { lacksKeyValueStore } from "../../../base/message_text.ts";
import { readOptions } from "../../key_value_requests.ts";
import { KeyWaiter } from "./key_waiter.ts";

export const waitLeader = declareCommand({
  name: "wait leader",
  isConfirmationOnly: true,
  summary: "Wait until there is a leader",
  description: "Unreachable nodes are retried. Exits with code 4 if --timeout expires first.",
  examples: { "raft wait leader --timeout 30s": "wait up to 30 seconds for a leader" },
  async run(context) {
    const cluster = await context.cluster();
    return waitUntil(context, {
      conditionLabel: "a leader",
      poll: async () => {
        const { id, address, term } = await cluster.leader({
          timeoutMs: context.remainingMs(),
        });
        return { result: { document: { id, address, term }, text: `${id} ${address}` } };
      },
    });
  },
});

export const waitHealthy = declareCommand({
  name: "wait healthy",
  isConfirmationOnly: true,
  summary: "Wait until the cluster is healthy",
  description: "Uses the checks of raft health, but ignores warnings that a deployment may " +
    "resolve. Exits with code 4 if --timeout expires first.",
  examples: {
    "raft wait healthy --timeout 1m": "wait up to a minute for a healthy cluster",
    "raft wait healthy --voters 3": "also require exactly three voters",
  },
  options: settings({
    voters: optional(integer({
      placeholder: "N",
      summary: "Also require exactly this many voters",
      min: 1,
    })),
  }),
  run(context, { options: { voters: wanted } }) {
    const voters = wanted === undefined ? "" : ` with ${counted(wanted, "voter")}`;
    return waitUntil(context, {
      conditionLabel: `a healthy cluster${voters}`,
      poll: async () => {
        const check = await checkHealth(context, reserveReadTime(pollTimeouts(context)));
        const count = check.view?.voterCount ?? 0;
        if (check.verdict.findings.some(blocksDeployment)) return { missing: verdictText(check) };
        if (wanted !== undefined && count !== wanted) {
          return { missing: `the cluster has ${counted(count, "voter")}, expected ${wanted}` };
        }
        const document = { ...verdictFields(check.verdict), voters: count };
        const notes = context.isJson ? [] : check.verdict.findings
          .filter(({ severity }) => severity !== "info").map(({ message }) =>
            `ignored: ${message}`
          );
        return { result: { document, text: `healthy, ${counted(count, "voter")}`, notes } };
      },
    });
  },
});

function verdictText({ verdict, failures }: HealthCheck): string {
  return `${verdict.status}: ${[...verdictFields(verdict).reasons, ...failures].join("; ")}`;
}

export const waitSafeToStop = declareCommand({
  name: "wait safe-to-stop",
  isConfirmationOnly: true,
  summary: "Wait until a node can be stopped without stopping writes",
  description: "Succeeds if the other voters have caught up, are connected to each other, and " +
    "form a quorum. Problems that do not affect the quorum, such as a late backup, are " +
    "ignored.\n\n" +
    "NODE is an id or an advertised address; the default is RAFT_ADVERTISE. If NODE is not " +
    "given or is not a member, it must be safe to stop any one node. Exits with code 4 if " +
    "--timeout expires first.",
  examples: {
    "raft wait safe-to-stop 2 --timeout 5m": "wait up to 5 minutes until node 2 can be stopped",
    "raft wait safe-to-stop": "wait until any one node can be stopped",
  },
  arguments: settings({
    node: optional(text({ placeholder: "NODE", summary: "The id or address of the node" })),
  }),
  run(context, { arguments: { node: given } }) {
    const node = given ?? (context.host.environment["RAFT_ADVERTISE"] || undefined);
    return waitUntil(context, {
      conditionLabel: `a quorum without ${node === undefined ? "any one node" : `node ${node}`}`,
      poll: async (): Promise<PollResult> => {
        const check = await checkHealth(context, reserveReadTime(pollTimeouts(context)));
        const { verdict, view } = check;
        const id = view?.members.find((member) =>
          member.isMember && (String(member.id) === node || member.address === node)
        )?.id ?? null;
        if (view === null || !isSafeToStop(view.state, verdict, id)) {
          const voters =
            `the remaining voters would not be a quorum (${view?.voterCount} in total)`;
          return { missing: verdict.status === "healthy" ? voters : verdictText(check) };
        }
        const document = { node: id, ...verdictFields(verdict) };
        const which = id === null ? "any one node" : `node ${id}`;
        return { result: { document, text: `it is safe to stop ${which}` } };
      },
    });
  },
});

export const waitKey = declareCommand({
  name: "wait key",
  summary: "Wait until a key exists, or has a given value",
  description: "With K, waits until the key exists. With K=V, waits until its value is V; the " +
    "argument is split at the first =. Exits with code 4 if --timeout expires first.",
  examples: {
    "raft wait key ready --timeout 1m": "wait up to a minute until the key ready exists",
    "raft wait key state=done": "wait until the value is done",
  },
  arguments: settings({
    key: data({ placeholder: "K[=V]", summary: "The key, and optionally the expected value" }),
  }),
  async run(context, { arguments: { key: given } }) {
    const at = given.indexOf("=");
    const key = keyBytes(at < 0 ? given : given.slice(0, at));
    const value = at < 0 ? null : toBytes(given.slice(at + 1));
    const { keyValue } = await context.cluster();
    return waitUntil(context, {
      conditionLabel: value === null
        ? `key "${printable(key)}"`
        : `${printable(key)}=${printable(value)}`,
      watch: () => keyValue.watch(key, readOptions(context)),
      poll: async () => {
        const read = await keyValue.get(key, readOptions(context));
        if (!read.found) return { missing: "the key does not exist" };
        if (value !== null && !isSameBytes(value, read.value)) {
          return { missing: `the current value is ${printable(read.value).slice(0, 80)}` };
        }
        const { revision, servedBy } = read;
        const document = { ...keyFields(key), ...valueFields(read.value), revision, servedBy };
        return { result: { document, text: read.value } };
      },
    });
  },
});

export const waitAbsent = declareCommand({
  name: "wait absent",
  isConfirmationOnly: true,
  summary: "Wait until a key does not exist",
  description: "Exits with code 4 if --timeout expires first.",
  examples: { "raft wait absent maintenance": "wait until the key is deleted" },
  arguments: settings({ key: data({ placeholder: "K", summary: "The key" }) }),
  async run(context, { arguments: { key: given } }) {
    const key = keyBytes(given);
    const { keyValue } = await context.cluster();
    return waitUntil(context, {
      conditionLabel: `key "${printable(key)}" to be deleted`,
      watch: () => keyValue.watch(key, readOptions(context)),
      poll: async () => {
        const read = await keyValue.get(key, readOptions(context));
        if (read.found) return { missing: `the key exists, at revision ${read.revision}` };
        const document = { ...keyFields(key), absent: true, servedBy: read.servedBy };
        return { result: { document, text: `${printable(key)} does not exist` } };
      },
    });
  },
});

export const waitIndex = declareCommand({
  name: "wait index",
  isConfirmationOnly: true,
  summary: "Wait until a log entry is committed",
  description: "N is a log index, or a revision printed by raft put. The two are equal unless an " +
    "import has raised the revision. Exits with code 4 if --timeout expires first.",
  examples: { "raft wait index 1042": "wait until entry 1042 is committed" },
  arguments: settings({
    index: integer({ placeholder: "N", summary: "The index of the entry", min: 1 }),
  }),
  async run(context, { arguments: { index } }) {
    const cluster = await context.cluster();
    return waitUntil(context, {
      conditionLabel: `entry ${index} to be committed`,
      poll: async () => {
        const statuses = await cluster.statusOfAll(pollTimeouts(context));
        const { commitIndex } = buildClusterView(statuses);
        const revision = isFarAbove(index, commitIndex)
          ? (await lastRevision(context)).revision
          : 0;
        if (revision >= index) {
          return { result: { document: { index, commitIndex }, text: `committed ${revision}` } };
        }
        if (revision > commitIndex) return { missing: `the last revision is ${revision}` };
        if (commitIndex < index) return { missing: `the commit index is ${commitIndex}` };
        return { result: { document: { index, commitIndex }, text: `committed ${commitIndex}` } };
      },
    });
  },
});

const STATES = ["caught-up", "voter", "gone"] as const;

type AwaitedState = (typeof STATES)[number];

const STATE_TEXTS: Readonly<Record<AwaitedState, { awaited: string; reached: string }>> = {
  "caught-up": { awaited: "to catch up", reached: "has caught up" },
  "voter": { awaited: "to become a voter", reached: "is a voter" },
  "gone": { awaited: "to be removed", reached: "is not a member" },
};

/**
 * True if a follower has reported the membership, because this client cannot reach the leader. A
 * follower does not know the members' progress, and reports 0 even for the leader.
 */
function isFollowerView({ members, leaderId }: Membership): boolean {
  return members.find(({ id }) => id === leaderId)?.matchIndex === 0;
}

/** Returns the reason why the member has not reached `state` yet, or null if it has. */
function memberWaitReason(membership: Membership, id: NodeId, state: AwaitedState): string | null {
  const { members, isJoint, commitIndex, witness, spares, applyBehind, rolledBack } = membership;
  const member = members.find((other) => other.id === id);
  if (isJoint && state !== "caught-up") return "a membership change is in progress";
  if (state === "gone") return member === undefined ? null : `node ${id} is still a member`;
  if (member === undefined) return `node ${id} is not a member`;
  if (rolledBack?.includes(id)) return `node ${id} has lost log entries: run raft health`;
  // In an idle cluster, a stopped member still has all entries. With a witness, a drained member
  // keeps its vote, so a vote does not show that it is running either.
  const mustBeConnected = state === "caught-up" || witness !== undefined;
  if (mustBeConnected && !member.reachable) {
    return `node ${id} is not connected to the leader`;
  }
  if (witness?.standsInFor.includes(id)) {
    return `node ${id} has not caught up: the witness still stores writes for it`;
  }
  if (id === witness?.id) {
    return member.voter || state === "caught-up"
      ? null
      : "the witness is a voter only while the number of voting servers is even";
  }
  if (state === "voter" && spares?.includes(id)) {
    return `node ${id} is a spare (standby node): it becomes a voter only if a voter is missing`;
  }
  if (applyBehind?.includes(id)) return `the state machine of node ${id} has not caught up`;
  if (state === "voter") return member.voter ? null : `node ${id} is a learner`;
  if (isFollowerView(membership)) return null;
  const { matchIndex } = member;
  return matchIndex >= commitIndex
    ? null
    : `node ${id} has ${matchIndex} of ${commitIndex} entries`;
}

/**
 * Returns a message if the member has not applied the log up to `index`. It queries the member
 * directly, because a restarted node may not have reported its index to the leader.
 */
async function applyWaitReason(
  context: CommandContext,
  membership: Membership,
  { id, index, state }: {
    readonly id: NodeId;
    readonly index: Index;
    readonly state: AwaitedState;
  },
): Promise<string | null> {
  const { members, witness } = membership;
  const member = members.find((other) => other.id === id);
  if (member === undefined || id === witness?.id) return null;
  const own = await fetchMemberStatus(context, member);
  if (own === null && state === "caught-up" && isFollowerView(membership)) {
    return `this client reaches neither the leader nor node ${id}: add one of them to --endpoints`;
  }
  // The leader needs a few seconds to notice a frozen member. Only an endpoint is expected to
  // respond, because this client may have no route to the other addresses.
  const isEndpoint = context.connection.endpoints.includes(member.address);
  if (own === null && state === "caught-up" && isEndpoint) {
    return `node ${id} does not respond at ${member.address}`;
  }
  if (own === null || own.appliedIndex >= index) return null;
  return `node ${id} has applied ${own.appliedIndex} of ${index} entries`;
}

export const waitMember = declareCommand({
  name: "wait member",
  isConfirmationOnly: true,
  summary: "Wait for a member to catch up, vote, or be removed",
  description: "caught-up: the member is connected to the leader, and has stored and applied all " +
    "committed entries. voter: the member " +
    "is a voter and, if it is running, has applied its log. gone: the node is no longer a " +
    "member. In a cluster with a witness, a voter must also be connected and up to date. " +
    "Exits with code 4 if --timeout expires first.",
  examples: {
    "raft wait member 4 voter --timeout 5m": "wait up to 5 minutes until node 4 is a voter",
    "raft wait member 3 gone": "wait until node 3 is no longer a member",
  },
  arguments: settings({
    id: integer({ placeholder: "ID", summary: "The id of the member", min: 1 }),
    state: choice(STATES, { summary: "The state to wait for" }),
  }),
  async run(context, { arguments: { id, state } }) {
    const cluster = await context.cluster();
    // The target index is set only once, because under load a follower always lags a few entries.
    let index: Index | undefined;
    return waitUntil(context, {
      conditionLabel: `node ${id} ${STATE_TEXTS[state].awaited}`,
      poll: async (): Promise<PollResult> => {
        const membership = await cluster.members({ timeoutMs: context.remainingMs() });
        const reason = memberWaitReason(membership, id, state) ??
          await applyWaitReason(context, membership, {
            id,
            state,
            index: index ??= membership.commitIndex,
          });
        if (reason !== null) return { missing: reason };
        const { configurationIndex } = membership;
        const document = { id, state, configurationIndex };
        return { result: { document, text: `node ${id} ${STATE_TEXTS[state].reached}` } };
      },
    });
  },
});

const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 500;

type PollResult = { readonly result: CommandResult } | { readonly missing: string };

interface WaitOptions {
  /** Describes the condition in messages, such as `a leader`. */
  readonly conditionLabel: string;
  /** A `RaftError` other than `DeniedError` counts as "not yet". */
  readonly poll: () => Promise<PollResult>;
  /** Opens a watch whose events trigger the next check. If omitted, the condition is polled. */
  readonly watch?: () => KeyValueWatch;
}

async function pollOnce(poll: () => Promise<PollResult>): Promise<PollResult> {
  try {
    return await poll();
  } catch (error) {
    if (error instanceof DeniedError) throw error;
    const isTransient = (error instanceof RaftError && !lacksKeyValueStore(error)) ||
      (error instanceof CommandFailure && error.isRetryable);
    if (!isTransient) throw error;
    return { missing: error.message };
  }
}

async function waitUntil(
  context: CommandContext,
  { conditionLabel, poll, watch }: WaitOptions,
): Promise<CommandResult> {
  const { clock } = await context.runtime();
  let waiter: KeyWaiter | null = null;
  let pauseMs = PAUSE_MS_MIN;
  let missing = "";
  try {
    for (let isLast = false;;) {
      const seen = await pollOnce(poll);
      if ("result" in seen) return seen.result;
      if (context.signal.aborted) throw new CommandFailure("stopped", { exit: ExitCode.condition });
      context.verbose(`not yet: ${seen.missing}`);
      context.reportWaiting(conditionLabel, seen.missing);
      // The last check may fail only for lack of time, so keep the reason from the check before it.
      const leftMs = context.remainingMs() - PAUSE_MS_MIN;
      if ((!isLast && leftMs > 0) || missing === "") missing = seen.missing;
      if (leftMs <= 0) throw timeoutError(context, conditionLabel, missing);
      isLast = leftMs <= pauseMs;
      if (watch === undefined) {
        await sleep(clock, Math.min(pauseMs, leftMs));
      } else {
        waiter ??= new KeyWaiter(clock, watch());
        await waiter.wait({ pauseMs: Math.min(pauseMs, leftMs), leftMs });
      }
      pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX);
    }
  } finally {
    waiter?.close();
  }
}

function timeoutError({ globals }: CommandContext, what: string, missing: string): CommandFailure {
  return new CommandFailure(
    `gave up waiting for ${what} after ${formatDuration(globals.timeoutMs)}`,
    {
      exit: ExitCode.condition,
      why: [missing],
      fix: ["wait longer: --timeout 60s", "see what is wrong: raft health"],
      isRetryable: true,
    },
  );
}
