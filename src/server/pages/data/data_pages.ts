/**
 * Serves the JSON with which the cluster's web page shows stored data: SQL tables, and the state of
 * a _typed state machine_ (one that the application defines in TypeScript).
 *
 * A _viewer_ is the user of the page. Its `callers` are the identities that its credentials prove,
 * each with a name and an optional role. This module authenticates the viewer, and sends requests
 * to the cluster in the name of those callers. Every route sends at least one to the leader, which
 * checks the permissions, so a revoked access rule takes effect immediately.
 *
 * @module
 */
import { AbortedError, DeniedError, InvalidRequestError, RaftError } from "../../../base/errors.ts";
import { hasReasonCode } from "../../../base/reason_codes.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { sendCall } from "../../../client/proposer.ts";
import type { RaftClient } from "../../../client/raft_client.ts";
import type { LeaderHint } from "../../../core/driver/requests/requests.ts";
import type { Caller } from "../../../wire/messages/hello.ts";
import type { LiveRows, LiveState, LiveTables } from "../../../wire/pages/live_data.ts";
import type { KeysFailure } from "../../../wire/pages/live_keys.ts";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { encodeOperatorCall, READ_STATE } from "../../../wire/messages/operator_call.ts";
import { withoutStuckReason } from "../../gateways/public_status.ts";
import type { NodeBackups } from "../../node/options/node_wiring.ts";
import { authenticateDataViewer, type Viewer } from "../keys/key_access.ts";
import { NO_BACKUPS, NO_TYPED_STATE, OPERATORS_ONLY, sqlDeniedMessage } from "../page_advice.ts";
import type { PageGuard } from "../page_guard.ts";
import type { PageRequest } from "../page_server.ts";
import { PAGE_ROWS, textCell } from "./cells.ts";
import { listStatements, listWorkRows, type Operate } from "./operator_lists.ts";
import { listTables, readRows, select, type Send } from "./sql_reads.ts";
import { callAsViewer, type CallingNode, LEADER_WAIT_MS } from "./viewer_calls.ts";

export type DataNode = CallingNode & { readonly backups: NodeBackups | null };

export interface DataPagesOptions {
  readonly guard: PageGuard;
  readonly clock: Clock;
  /**
   * Returns an overview of the cluster, or null while the node starts. `isTrusted` also requests
   * the changes of keys. If the current overview has the number `seen`, it waits for the next one.
   */
  readonly view: (isTrusted: boolean, seen: number) => Promise<LiveView | null>;
  /** Returns null while the node starts. */
  readonly client: () => RaftClient | null;
  /** Returns null while the node starts. Absent if the page's server is only a client. */
  readonly node?: () => DataNode | null;
}

type DataDocument = LiveTables | LiveRows | LiveState | KeysFailure;

/** Sends a call in the name of `callers`. Without a follower, the call goes to the leader. */
type SendAs = (
  callers: readonly (Caller | null)[],
  request: Uint8Array,
  follower?: LeaderHint,
) => Promise<Uint8Array>;

/**
 * The most concurrent requests on each route, for all viewers together. Without this limit, the
 * page's queries could occupy all SQL read connections, and block the application's clients.
 */
const REQUESTS_MAX = 3;
const SLOT_CHECK_MS = 50;
const REQUEST_TIMEOUT_MS = 60_000;
/** As the argument `seen` of `view`, this requests the current overview instead of the next. */
const NO_VIEW_SEEN = 0;

export class DataPages {
  readonly #options: DataPagesOptions;
  readonly #requestCounts = new Map<string, number>();

  constructor(options: DataPagesOptions) {
    this.#options = options;
  }

  async read(path: string, request: PageRequest): Promise<DataDocument> {
    const { guard, clock } = this.#options;
    const viewer = await authenticateDataViewer(request, guard);
    if (viewer.refusal !== null) {
      return { code: "unauthorized", message: viewer.refusal, takesToken: guard.tokenReadsData };
    }
    // This aborts when the browser disconnects or this method returns. The abort frees the
    // request's slot (`#withSlot`), cancels the timeout, and stops a call that is still running.
    const end = new AbortController();
    const { signal } = end;
    const abort = (): void => end.abort();
    request.signal?.addEventListener("abort", abort);
    if (request.signal?.aborted) abort();
    try {
      const readDocument = () => this.#readDocument(path, viewer, { ...request, signal });
      const document = this.#withSlot(path, signal, readDocument).catch(toFailure);
      const timeout = pause(REQUEST_TIMEOUT_MS, { clock, signal })
        .then(() => unavailable(`no result after ${REQUEST_TIMEOUT_MS / 1000} s`));
      return await Promise.race([document, timeout]);
    } finally {
      abort();
      request.signal?.removeEventListener("abort", abort);
    }
  }

  /** Waits until the route is below `REQUESTS_MAX`. The request counts until `signal` aborts. */
  async #withSlot<Result>(
    path: string,
    signal: AbortSignal,
    run: () => Promise<Result>,
  ): Promise<Result> {
    const count = (): number => this.#requestCounts.get(path) ?? 0;
    while (count() >= REQUESTS_MAX && !signal.aborted) {
      await pause(SLOT_CHECK_MS, { clock: this.#options.clock, signal });
    }
    // "no" declares that the request has had no effect.
    if (signal.aborted) throw new AbortedError(signal, "no");
    this.#requestCounts.set(path, count() + 1);
    signal.addEventListener("abort", () => this.#requestCounts.set(path, count() - 1));
    return await run();
  }

  async #readDocument(
    path: string,
    viewer: Viewer,
    { query, certificate, signal }: PageRequest & { readonly signal: AbortSignal },
  ): Promise<DataDocument> {
    const fields = new URLSearchParams(query);
    const skip = parseSkip(fields.get("skip") ?? "0");
    const needsKeyChanges = false;
    const view = await this.#options.view(needsKeyChanges, NO_VIEW_SEEN);
    const client = this.#options.client();
    const node = this.#options.node?.();
    const isStarting = view === null || client === null || node === null;
    if (isStarting) return unavailable("the node is not running");
    const mismatch = checkStore(path, view);
    if (mismatch !== null) return mismatch;

    const isOnlyClient = node === undefined;
    const sendAs = isOnlyClient ? sendThroughClient(client, signal) : sendThroughNode(node, signal);
    const send = sqlSender(sendAs, viewer);
    // A viewer can lack a certificate although the cluster uses TLS. The node's status then reveals
    // TLS, because only a node with TLS has the field `revocations`.
    const usesTls = certificate !== undefined || node?.status().revocations !== undefined;
    const operate = operatorSender(sendAs, possibleOperators(viewer, usesTls));

    switch (path) {
      case "/live/sql/tables":
        return await listTables(send);
      case "/live/sql/rows":
        return await readRows(send, fields.get("sql") ?? "", skip);
      case "/live/sql/statements":
        return await listStatements(operate, view, skip);
      case "/live/sql/restore":
        // This node lists the backups itself, so the leader would check no permission. The dummy
        // query throws if the viewer may not read SQL.
        await select(send, "SELECT 1");
        return node?.backups
          ? await listPeriods(node.backups, skip)
          : { code: "no_store", message: NO_BACKUPS };
      case "/live/work":
        return await listWorkRows(operate, skip);
      default:
        // The only remaining route is /live/state.
        return await readState(sendAs, viewer);
    }
  }
}

function sendThroughNode(node: DataNode, signal: AbortSignal): SendAs {
  return (callers, request, follower) => callAsViewer(node, { callers, request, signal, follower });
}

/** A client cannot act in another name, so the rights of its own certificate apply. */
function sendThroughClient(client: RaftClient, signal: AbortSignal): SendAs {
  const options = { signal, timeoutMs: LEADER_WAIT_MS };
  return (_callers, request, follower) =>
    client[sendCall](request, options, follower && { endpoint: follower.address });
}

/** Replaces the cluster's denial with advice for the viewer. */
function sqlSender(sendAs: SendAs, { callers }: Viewer): Send {
  return (request) =>
    sendAs(callers, request).catch((error) => {
      throw error instanceof DeniedError ? new DeniedError(sqlDeniedMessage(callers)) : error;
    });
}

function operatorSender(sendAs: SendAs, operators: readonly (Caller | null)[]): Operate {
  return async (call, follower) => {
    if (operators.length === 0) throw new DeniedError(OPERATORS_ONLY);
    return parseReply(await sendAs(operators, encodeOperatorCall(call), follower));
  };
}

async function readState(sendAs: SendAs, viewer: Viewer): Promise<LiveState> {
  // Every role may export typed state, which has no access rules, but the leader accepts this call
  // only from an operator.
  const callers = viewer.callers.map(({ name }): Caller => ({ name, role: "operator" }));
  const reply = await sendAs(callers, encodeOperatorCall({ action: READ_STATE }));
  // The reply is null if the state is too large for the page.
  const json = parseReply<string | null>(reply);
  return { json: json?.replace(INVISIBLE, jsonEscape) ?? null };
}

/** These characters could hide or reorder the text on the page. */
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}]/gu;

function jsonEscape(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/**
 * Returns the identities that the leader may accept as operators. Without TLS, every client is
 * anonymous, so the viewer is too. The leader accepts that while no access rule exists.
 */
function possibleOperators({ callers }: Viewer, usesTls: boolean): (Caller | null)[] {
  return usesTls ? callers.filter(({ role }) => role === "operator") : callers.map(() => null);
}

/**
 * Returns a failure if the cluster does not run the store that the route shows. The witness is
 * ignored, because that member has no state machine.
 */
function checkStore(path: string, { members, witness, changes }: LiveView): KeysFailure | null {
  const servers = members.filter(({ id, status }) => status !== null && id !== witness?.id);
  // No server has reported its status, so the store is unknown. The request may proceed, because
  // the leader itself rejects a call for the wrong store.
  if (servers.length === 0) return null;
  const runsSql = servers.some(({ status }) => status!.runsSql);
  if (path.startsWith("/live/sql/")) {
    return runsSql ? null : { code: "no_store", message: "This cluster has no SQL database" };
  }
  // The other routes need a typed state machine. Only a store with keys reports `changes`.
  const runsKeyValueStore = changes !== null;
  return runsSql || runsKeyValueStore ? { code: "no_store", message: NO_TYPED_STATE } : null;
}

/** Lists the periods to which the database can be restored, newest first. */
async function listPeriods(backups: NodeBackups, skip: number): Promise<LiveRows> {
  const periods = (await backups.listPeriods()).toReversed();
  const rows = periods.slice(skip, skip + PAGE_ROWS).map(({ from, to }) =>
    [from.time, to.time, from.index, to.index].map((value) => textCell(value))
  );
  const columns = ["From", "To", "First index", "Last index"];
  return { columns, rows, skip, limit: PAGE_ROWS, more: periods.length > skip + PAGE_ROWS };
}

function parseSkip(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new InvalidRequestError('Cannot use "skip": expected a number of rows');
}

function parseReply<Reply>(reply: Uint8Array): Reply {
  return JSON.parse(new TextDecoder().decode(reply));
}

function unavailable(reason: string): KeysFailure {
  return { code: "unavailable", message: `Cannot read the data: ${reason}` };
}

function toFailure(error: unknown): KeysFailure {
  if (!(error instanceof RaftError)) throw error;
  // A node is stuck if it cannot apply an entry. The reason can quote stored data, so it is
  // removed.
  const message = textCell(withoutStuckReason(error.message)).text;
  if (error instanceof DeniedError) return { code: "denied", message };
  if (hasReasonCode(error, "machine_kind_differs")) {
    return { code: "no_store", message: NO_TYPED_STATE };
  }
  return error instanceof InvalidRequestError ? { code: "invalid", message } : unavailable(message);
}
