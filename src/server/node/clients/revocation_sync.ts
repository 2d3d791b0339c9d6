/**
 * Connects a node's own revocation file with the cluster's list, in both directions. The node
 * enforces both. It asks the leader to add the ids in its file to the cluster's list, and to remove
 * those that were deleted from the file. One node's file therefore suffices for the whole cluster.
 *
 * A member that lags can still admit a revoked client. It therefore sends the digest of its list
 * with the requests that it forwards, and the leader rejects them if its own list differs. After the
 * member has caught up, it drops the pending requests of that client.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { errorMessage, RaftError } from "../../../base/errors.ts";
import type { Note } from "../../../base/note_codes.ts";
import { REVOCATION_FORMAT, type RevocationChange } from "../../../base/types.ts";
import type { RaftStatus, Requests } from "../../../core/driver/requests/requests.ts";
import { revocationDigest } from "../../../wire/security/revocation_digest.ts";
import { errorCodeOf } from "./error_code.ts";
import { ForwardedError, Forwarder } from "./forwarder.ts";
import type { Dependencies } from "../dependencies.ts";
import type { Members } from "../cluster/members.ts";
import { listingMember } from "../cluster/revocation_plan.ts";

/** The delay after the leader has refused some ids. Each attempt makes it probe all members. */
const REFUSED_RETRY_MS = 60_000;

const PROTECTED_IDS = "a member, or all holders of the secret, use that key";
const LIST_FULL = "the cluster's list has no space for them";

type Deps =
  & Dependencies<"runtime" | "timing" | "timers" | "signal" | "directory" | "port" | "driver">
  & {
    readonly members: Pick<Members, "all" | "membership" | "isJoinPending">;
    readonly requests: Requests;
  };

export class RevocationSync {
  /** The digest of the cluster's list in this node's log. Undefined without TLS. */
  digest: string | undefined;
  readonly #deps: Deps;
  /** True while a request, or the short delay before its retry, is in progress. */
  #isSending = false;
  /** The last change that the leader has refused, in full or in part, as JSON. */
  #refused: { readonly change: string; readonly reason: string } | null = null;

  constructor(deps: Deps) {
    this.#deps = deps;
    // A node that is still bootstrapping admits clients, and counts as having an empty list.
    if (deps.port.certificate !== null) this.digest = revocationDigest(new Set());
    const unsubscribe = deps.port.certificate?.subscribe(() => this.#sendOwnChanges());
    deps.signal.addEventListener("abort", () => unsubscribe?.());
  }

  /** False until the log has reached the configuration that added this node. */
  get hasList(): boolean {
    const { membership, isJoinPending } = this.#deps.members;
    return membership !== null && !isJoinPending;
  }

  /** A file that does not fit is no fault if every node has it. Only health can compare them. */
  get statusFields(): Partial<RaftStatus> {
    if (this.#refused?.reason !== LIST_FULL) return {};
    return { revocations: { ...this.#deps.port.certificate!.revocations, exceedsList: true } };
  }

  get notes(): Note[] {
    if (this.#refused === null || this.#refused.reason === LIST_FULL) return [];
    const count = this.#ownChange().add.length;
    if (count === 0) return [];
    const message = `no other node enforces ${counted(count, "id")} of its revocation file: ` +
      this.#refused.reason;
    return [{ code: "certificate", message }];
  }

  /** Call this after the configuration has changed. */
  update(): void {
    const { members, port: { certificate }, directory: { identity } } = this.#deps;
    if (certificate === null || !this.hasList) return;
    // A revocation applies as soon as it is in the log, and an undo only after it is committed.
    const { latest, committed } = members.membership!;
    const entries = [latest, committed].flatMap((one) => one?.configuration.revocations ?? []);
    // The file decides about its own entries, so that an edit works even without a quorum.
    const others = entries.filter(({ source }) => source !== identity.instanceId);
    const ids = [...new Set(others.map(({ id }) => id))];
    certificate.credentials.setClusterRevocations(identity.clusterName, ids);
    // The leader has admitted its clients before the revocation, and may be responding to it.
    if (!this.#deps.driver()?.consensus.isLeader) certificate.credentials.cutRevokedConnections();
    this.digest = revocationDigest(new Set(latest.configuration.revocations?.map(({ id }) => id)));
    this.#sendOwnChanges();
  }

  /** Returns the difference between this node's file and the cluster's list. */
  #ownChange(): RevocationChange {
    const { members, port, directory: { identity: { instanceId: source } } } = this.#deps;
    const { revocations = [] } = members.membership!.latest.configuration;
    const own = port.certificate!.credentials.ownRevokedIds;
    const { all } = members;
    const listed = new Set(
      revocations.filter((one) => listingMember(one, all)).map(({ id }) => id),
    );
    return {
      add: [...own].filter((id) => !listed.has(id)).map((id) => ({ id, name: "", source })),
      remove: revocations.filter((one) => one.source === source && !own.has(one.id)),
    };
  }

  #sendOwnChanges(): void {
    const { members, signal } = this.#deps;
    if (this.#isSending || signal.aborted || !this.hasList) return;
    if (members.membership!.latest.configuration.format < REVOCATION_FORMAT) return;
    const change = this.#ownChange();
    if (change.add.length + change.remove.length === 0) this.#refused = null;
    else if (JSON.stringify(change) !== this.#refused?.change) void this.#send(change);
  }

  async #send(change: RevocationChange): Promise<void> {
    const { timers, timing } = this.#deps;
    this.#isSending = true;
    const reason = await this.#refusalOf(change);
    if (reason !== null) {
      const refused = this.#refused = { change: JSON.stringify(change), reason };
      timers.setTimer(() => {
        if (this.#refused !== refused) return;
        this.#refused = { change: "", reason };
        this.#sendOwnChanges();
      }, REFUSED_RETRY_MS);
    }
    timers.setTimer(() => {
      this.#isSending = false;
      this.#sendOwnChanges();
    }, timing.heartbeatMs);
  }

  /** Sends the change to the leader. Returns null after a success or a temporary failure. */
  async #refusalOf(revocationChange: RevocationChange): Promise<string | null> {
    const { runtime, requests: node, signal, directory: { identity } } = this.#deps;
    const caller = { name: `node-${identity.nodeId}`, role: "operator" } as const;
    const forwarder = new Forwarder({ runtime, node, isOwn: true }, caller);
    const close = (): void => forwarder.close();
    signal.addEventListener("abort", close);
    try {
      const request = { changes: [], force: false, revocationChange };
      const { revocations = [] } = await forwarder.changeMembership(request);
      const listed = new Set(revocations.map(({ id }) => id));
      return revocationChange.add.every(({ id }) => listed.has(id)) ? null : PROTECTED_IDS;
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const code = error instanceof ForwardedError ? error.answer.code : errorCodeOf(error);
      // The leader omits a protected id, so a refusal of the whole change is about its size.
      if (code === "refused") return LIST_FULL;
      return code === "invalidRequest" ? errorMessage(error) : null;
    } finally {
      signal.removeEventListener("abort", close);
      close();
    }
  }
}
