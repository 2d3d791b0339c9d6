/**
 * Reports a connected peer with which the next TLS handshake would fail. Open connections outlast a
 * change of the certificates, so such a fault would otherwise appear only when they break.
 *
 * After its credentials have changed, a node opens a new connection to each peer. Both sides verify
 * each other, so this finds a fault in the certificate or the trusted CAs of either side.
 *
 * @module
 */
import type { Note } from "../../../base/note_codes.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import type { NodeId } from "../../../base/types.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { Members } from "../cluster/members.ts";
import type { Dependencies } from "../dependencies.ts";
import { probeNode } from "../cluster/probe_node.ts";

/** The interval at which a failed handshake is repeated, because the peer may get new files. */
const RETRY_MS = 2_000;

/** The codes of our own TLS checks, and those of the runtimes. */
const TLS_ERROR = /^(?:ETLS|ERR_SSL)/;

type Deps =
  & Dependencies<"runtime" | "logger" | "directory" | "port" | "transport" | "timers" | "signal">
  & { readonly members: Pick<Members, "all" | "addressOf"> };

export class HandshakeWatch {
  readonly #deps: Deps;
  /** The reason why the last handshake with each peer was rejected. */
  readonly #rejections = new Map<NodeId, string>();
  /** Counts the changes of the credentials. Only the checks for the latest change continue. */
  #generation = 0;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  start(): void {
    const { port, signal } = this.#deps;
    const unsubscribe = port.certificate?.subscribe(() => void this.#checkAll());
    if (unsubscribe !== undefined) signal.addEventListener("abort", unsubscribe);
  }

  /** A peer that is not connected has the note `peer_refused` instead. */
  get notes(): Note[] {
    const connected = [...this.#rejections].filter(([id]) => this.#deps.transport.isConnected(id));
    return connected.map(([id, reason]) => ({
      code: "certificate",
      message: `its connection to node ${id} is open, but a new one would fail: ${reason}`,
    }));
  }

  async #checkAll(): Promise<void> {
    const { directory, members, timers } = this.#deps;
    const generation = ++this.#generation;
    const check = async (ids: readonly NodeId[]): Promise<void> => {
      const unproven: NodeId[] = [];
      for (const id of ids) {
        if (generation !== this.#generation) return;
        if (!await this.#checkPeer(id)) unproven.push(id);
      }
      if (unproven.length > 0) timers.setTimer(() => void check(unproven), RETRY_MS);
    };
    await check(members.all.map(({ id }) => id).filter((id) => id !== directory.identity.nodeId));
  }

  /** Returns false if the check must be repeated. */
  async #checkPeer(id: NodeId): Promise<boolean> {
    const { runtime, directory, members, transport, signal } = this.#deps;
    if (signal.aborted || !members.all.some((member) => member.id === id)) return true;
    // A connection that is being opened now may still use the previous credentials.
    if (!transport.isConnected(id)) {
      this.#rejections.delete(id);
      return false;
    }
    const hello = helloOfClient(directory.identity, id);
    try {
      const { reply } = await probeNode(runtime, { address: members.addressOf(id), hello, signal });
      if (reply.refusal !== "wrongCertificate") {
        this.#rejections.delete(id);
        return true;
      }
      this.#recordRejection(id, reply.reason);
    } catch (error) {
      const isRejected = error instanceof NetworkError && TLS_ERROR.test(error.code);
      if (isRejected) this.#recordRejection(id, error.message);
    }
    return false;
  }

  #recordRejection(peer: NodeId, reason: string): void {
    if (this.#rejections.get(peer) === reason) return;
    this.#rejections.set(peer, reason);
    this.#deps.logger.warn("A new connection to a connected peer would fail", {
      event: "peer_handshake_failed",
      peer,
      reason,
    });
  }
}
