/**
 * The advice to start anew, for a node that cannot get into a cluster as it is: under an id that is
 * free there, on a path that is free here. The node asks for the facts itself, so the advice is the
 * same whichever version the cluster runs.
 *
 * @module
 */
import {
  freeId,
  type Holder,
  idInUse,
  idInUseFix,
  type NewStart,
  whereItRuns,
} from "../../../base/advice.ts";
import { keepingKind, lostDirectoryFix, WRONG_CLUSTER_FIX } from "../membership_advice.ts";
import { DeniedError } from "../../../base/errors.ts";
import { FREE_PATH_TRIES_MAX, HELLO_TIMEOUT_MS } from "../../../base/limits.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { askNode, type Question } from "../../../core/transport/ask_node.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import type { Address } from "../../../base/types.ts";
import type { StatusAnswer } from "../../../core/wire/messages/client_messages.ts";
import type { StatusMember } from "../../../core/wire/messages/node_status.ts";
import type { ThisNode } from "../this_node.ts";

/** Where to ask. */
type Where = Pick<Question, "address" | "signal">;

/** Asks as a client that wants no cluster in particular, which every version takes. */
export function askAnybody(
  { runtime, identity: { clusterName } }: ThisNode,
  question: Where & Pick<Question, "ask">,
): ReturnType<typeof askNode> {
  return askNode(runtime, {
    ...question,
    hello: helloOfClient({ clusterId: "", clusterName }),
    connectTimeoutMs: HELLO_TIMEOUT_MS,
    timeoutMs: HELLO_TIMEOUT_MS,
  });
}

/** The status of whoever is at an address; null where none is told. */
export async function askStatus(node: ThisNode, where: Where): Promise<StatusAnswer | null> {
  const said = await askAnybody(node, {
    ...where,
    ask: ({ refusal }) => refusal === "none" ? { type: "status", requestId: 1 } : null,
  }).catch(() => null);
  return said?.answer?.type === "statusAnswer" ? said.answer : null;
}

/** A member by the word of another, unless this node itself answers in its place by now. */
export async function holderOf(
  node: ThisNode,
  { id, address, reachable }: StatusMember,
): Promise<Holder> {
  if (!reachable || address !== node.address) return { id, address, isUp: reachable };
  const said = await askAnybody(node, { address, ask: () => null }).catch(() => null);
  return { id, address, isUp: said?.reply.instanceId !== node.identity.instanceId };
}

/** How this node would be started under `id`, in the cluster of that name. */
export async function newStart(
  node: ThisNode,
  { id, clusterName }: Pick<NewStart, "id" | "clusterName">,
): Promise<NewStart> {
  const { address, port, options: { nodeId, commandLine } } = node;
  return {
    id,
    clusterName,
    address,
    listen: port.address,
    data: await freePath(node, id),
    flags: commandLine?.flags ?? [],
    needsCertificate: port.certificate !== null && id !== nodeId,
  };
}

/** What a node was refused with. */
interface Refusal {
  readonly what: string;
  readonly reason: string;
  /** Where the node is that refuses. */
  readonly member: Address;
  /** It has said that its cluster is another one than the list of this node would found. */
  readonly isOtherCluster?: boolean;
}

/** Why a node ends that was refused, and whose id another data directory may hold. */
export async function idInUseError(
  node: ThisNode,
  { what, reason, member, isOtherCluster = false }: Refusal,
): Promise<DeniedError> {
  const { nodeId } = node.options;
  const status = await askStatus(node, { address: member });
  const known = status?.members.find(({ id }) => id === nodeId);
  if (status === null || known === undefined || status.configurationIndex === 0) {
    const fix = isOtherCluster
      ? [WRONG_CLUSTER_FIX]
      : keepingKind(node.identity, lostDirectoryFix(nodeId, member));
    return new DeniedError(`${what}: ${reason}`, { fix });
  }
  const id = freeId(status.members.map(({ id }) => id));
  const start = await newStart(node, { id, clusterName: status.clusterName });
  const holder = await holderOf(node, known);
  const fix = keepingKind(node.identity, idInUseFix(holder, { member, start }));
  if (!isOtherCluster) return new DeniedError(`${what}: ${idInUse(holder)}`, { fix });
  return new DeniedError(
    `${what}: ${whereItRuns(holder)}, in that peer's cluster. ${reason}`,
    {
      fix: [WRONG_CLUSTER_FIX, ...fix],
    },
  );
}

/** A path beside the data directory at which there is nothing, named after `id`. */
async function freePath({ runtime, options }: ThisNode, id: NewStart["id"]): Promise<string> {
  const own = options.dataPath.replace(/[/\\]+$/, "");
  const stem = new RegExp(`^(.*\\D|)${options.nodeId}$`).exec(own)?.[1] ?? `${own}-`;
  for (let tries = 1; tries <= FREE_PATH_TRIES_MAX; tries += 1) {
    const path = `${stem}${id}${tries === 1 ? "" : `-${tries}`}`;
    const isFree = await runtime.files.readDirectory(path).then(
      () => false,
      (error) => error instanceof FileError && error.code === "ENOENT",
    );
    if (isFree) return path;
  }
  return "NEW_DIR";
}
