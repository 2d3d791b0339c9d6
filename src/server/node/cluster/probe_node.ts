/**
 * Short calls that find out which node responds at an address.
 *
 * @module
 */
import { ADDRESS_CHECK_TIMEOUT_MS, HANDSHAKE_TIMEOUT_MS } from "../../../base/limits.ts";
import { callNode, type NodeCall } from "../../../wire/connection/call_node.ts";
import type { HelloReply } from "../../../wire/messages/hello.ts";
import type { Dependencies } from "../dependencies.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { StatusResponse } from "../../../wire/messages/client_messages.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";

type Target = Pick<NodeCall, "address" | "signal">;
type Probe = Target & Pick<NodeCall, "hello"> & Partial<Pick<NodeCall, "request" | "timeoutMs">>;
type Deps = Dependencies<"runtime" | "directory">;

/** Requests the node's status, unless the node rejects the handshake. */
export function statusRequest({ refusal }: HelloReply): ReturnType<NodeCall["request"]> {
  return refusal === "none" ? { type: "status", correlationId: 1 } : null;
}

/**
 * Connects to a node and sends the probe's `request`. Without one, it only performs the handshake.
 */
export function probeNode(runtime: Runtime, probe: Probe): ReturnType<typeof callNode> {
  const { request = () => null, timeoutMs = ADDRESS_CHECK_TIMEOUT_MS } = probe;
  return callNode(runtime, { ...probe, request, connectTimeoutMs: timeoutMs, timeoutMs });
}

/** Returns the hello reply, even if it is a rejection, or null if there is none. */
export async function tryHandshake(runtime: Runtime, probe: Probe): Promise<HelloReply | null> {
  if (probe.signal?.aborted) return null;
  return (await probeNode(runtime, probe).catch(() => null))?.reply ?? null;
}

export async function tryStatus(runtime: Runtime, probe: Probe): Promise<StatusResponse | null> {
  const result = await probeNode(runtime, { ...probe, request: statusRequest }).catch(() => null);
  return result?.answer?.type === "statusAnswer" ? result.answer : null;
}

/** Returns a probe from a client without a cluster id. Every release accepts such a client. */
export function anyCluster({ clusterName }: Identity, target: Target): Probe {
  const hello = helloOfClient({ clusterId: "", clusterName });
  return { ...target, hello, timeoutMs: HANDSHAKE_TIMEOUT_MS };
}

/** Returns true if any process with this node's instance id responds at the target. */
export async function isOwnAddress({ runtime, directory }: Deps, target: Target): Promise<boolean> {
  const { identity } = directory;
  const hello = helloOfClient(identity, identity.nodeId);
  return (await tryHandshake(runtime, { ...target, hello }))?.instanceId === identity.instanceId;
}
