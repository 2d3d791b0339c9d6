/**
 * Serves the JSON for the key browser: `/live/keys`, `/live/key` and `/live/locks`. Every read is
 * linearizable, including that of the access rules, so a revoked rule takes effect immediately.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import type { Proposer } from "../../../client/proposer.ts";
import { InvalidRequestError, RaftError, TooLargeError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { KeysFailure, LiveKey, LiveLevel, LiveLocks } from "../../../wire/pages/live_keys.ts";
import { withoutStuckReason } from "../../gateways/public_status.ts";
import { keysDeniedMessage } from "../page_advice.ts";
import type { PageGuard } from "../page_guard.ts";
import type { PageRequest } from "../page_server.ts";
import { authenticateViewer, hasAnyPrefix, readablePrefixes, type Viewer } from "./key_access.ts";
import { KeyNames } from "./key_names.ts";
import { listKeyLevel, readKey } from "./key_reads.ts";
import { scanLocks } from "./lock_scan.ts";

export type KeyPath = "/live/keys" | "/live/key" | "/live/locks";

export interface KeyPagesOptions {
  readonly guard: PageGuard;
  readonly clock: Clock;
  /** Returns a client only if the cluster is known to run the key-value store. */
  readonly client: () => Promise<Proposer | KeysFailure>;
}

type KeyDocument = LiveLevel | LiveKey | LiveLocks | KeysFailure;

/** The limit for all viewers together, so that they cannot crowd out the cluster's clients. */
const REQUESTS_MAX = 4;
const QUERY_MS = 5_000;
const SCAN_MS = 5_000;
const TOTAL_MS = 15_000;

/** A missing token is not a 401, because the browser would then show its password dialog. */
export const STATUSES: Readonly<Record<KeysFailure["code"], number>> = {
  invalid: 400,
  cancelled: 400,
  unauthorized: 403,
  denied: 403,
  "no_store": 404,
  busy: 429,
  unavailable: 503,
};

export class KeyPages {
  readonly #options: KeyPagesOptions;
  readonly #keyNames = new KeyNames();
  #requestCount = 0;

  constructor(options: KeyPagesOptions) {
    this.#options = options;
  }

  async respond(path: KeyPath, request: PageRequest): Promise<{ status: number; body: string }> {
    const document = await this.#admitAndRead(path, request);
    const status = "code" in document ? STATUSES[document.code] : 200;
    return { status, body: JSON.stringify(document) };
  }

  async #admitAndRead(path: KeyPath, request: PageRequest): Promise<KeyDocument> {
    const { guard, clock } = this.#options;
    const viewer = await authenticateViewer(request, guard);
    if (viewer.refusal !== null) {
      return { code: "unauthorized", message: viewer.refusal, takesToken: guard.acceptsToken };
    }
    if (this.#requestCount >= REQUESTS_MAX) {
      return { code: "busy", message: "Too many key requests are running: try again in a moment" };
    }
    this.#requestCount += 1;
    const end = new AbortController();
    const timer = clock.setTimer(() => end.abort(), TOTAL_MS);
    try {
      const query = new URLSearchParams(request.query);
      return await this.#readDocument(path, { viewer, query, signal: end.signal });
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      if (error instanceof InvalidRequestError || error instanceof TooLargeError) {
        return { code: "invalid", message: error.message };
      }
      const reason = end.signal.aborted ? `no result after ${TOTAL_MS / 1000} s` : error.message;
      return {
        code: "unavailable",
        message: `Cannot read the keys: ${withoutStuckReason(reason)}`,
      };
    } finally {
      clock.clearTimer(timer);
      this.#requestCount -= 1;
    }
  }

  async #readDocument(
    path: KeyPath,
    { viewer, query, signal }: { viewer: Viewer; query: URLSearchParams; signal: AbortSignal },
  ): Promise<KeyDocument> {
    const { clock } = this.#options;
    const names = this.#keyNames;
    const bytesOf = (field: string): Uint8Array => names.keyForId(query.get(field) ?? "");
    const name = bytesOf(path === "/live/key" ? "key" : "prefix");
    const client = await this.#options.client();
    if ("code" in client) return client;
    const store = new KeyValueClient(client);
    const options = { signal, timeoutMs: QUERY_MS };
    const readable = await readablePrefixes(
      viewer,
      async () => (await store.access(options)).rules,
    );
    if (!hasAnyPrefix(name, readable)) {
      const links = new Map(readable.map((one) => names.linkTo(one)).map((one) => [one.id, one]));
      const message = keysDeniedMessage(viewer.callers.map((caller) => caller.name));
      return { code: "denied", message, readable: [...links.values()] };
    }
    const reader = { store, names, options };
    switch (path) {
      case "/live/keys":
        return await listKeyLevel(reader, { prefix: name, after: bytesOf("after") });
      case "/live/key":
        if (name.length === 0) throw new InvalidRequestError("Cannot read an empty key");
        return await readKey(reader, {
          key: name,
          before: parseBeforeRevision(query.get("before")),
        });
      case "/live/locks": {
        const endMs = clock.nowMs() + SCAN_MS;
        return await scanLocks(
          { ...reader, client, isPastDeadline: () => clock.nowMs() > endMs },
          name,
        );
      }
    }
  }
}

function parseBeforeRevision(text: string | null): number | null {
  if (text === null || text === "") return null;
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text)) && Number(text) > 1) {
    return Number(text);
  }
  throw new InvalidRequestError('Cannot use "before": expected a revision greater than 1');
}
