/**
 * The browser pages. `/` shows the live cluster, `/learn` is the interactive tutorial, and `/live`
 * and `/live/load` return the JSON that `/` displays.
 *
 * The HTML pages contain no secrets. `/live` gives every client the same information as `/status`.
 * It includes events and key changes only for clients that `PageGuard` authorizes. Key changes,
 * and the key browser's data from keys/key_pages.ts, are also subject to the access rules.
 *
 * `/live?after=LOOK` is a long poll that responds as soon as there is a view newer than number
 * LOOK. This takes less than a second, so proxies do not time out. A leader change triggers a
 * response immediately.
 *
 * A cross-site request cannot change anything. The response headers prevent other sites from
 * reading, executing or framing a response.
 *
 * @module
 */
import { unknownVerdict } from "../../client/health/verdict.ts";
import { KeyValueClient } from "../../client/key_value/key_value_client.ts";
import type { Proposer } from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { JSON_TYPE } from "../gateways/http/calls.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { KvAccessRule } from "../../wire/key_value/kv_messages.ts";
import type { KeysFailure } from "../../wire/pages/live_keys.ts";
import type { LiveLoad, LiveView } from "../../wire/pages/live_view.ts";
import { DataPages, type DataPagesOptions } from "./data/data_pages.ts";
import { withoutErrorText } from "./feeds/event_feed.ts";
import { authenticateViewer, maySeeChanges, maySeeErrorTexts } from "./keys/key_access.ts";
import { KeyPages, STATUSES } from "./keys/key_pages.ts";
import { STARTING } from "../gateways/probe_pages.ts";
import { TOKEN_NAME } from "./page_advice.ts";
import type { PageGuard } from "./page_guard.ts";
import type { Page, PageRequest } from "./page_server.ts";

export interface BrowserPagesOptions extends Pick<DataPagesOptions, "node"> {
  readonly guard: PageGuard;
  readonly clock: Clock;
  /**
   * Waits for the next view if the current one has the number `seen`. `isTrusted` is true if the
   * client may see events and keys. Returns null while the node is starting.
   */
  readonly view: (isTrusted: boolean, seen: number) => Promise<LiveView | null>;
  readonly loadHistory: () => LiveLoad;
  /** Returns what the node is waiting for before it can start, or null. */
  readonly waitReason?: () => string | null;
  readonly hasStopped?: () => boolean;
  /** Returns the client with which keys are read, or null while the node is starting. */
  readonly client: () => RaftClient | null;
}

/** Overrides for the view fields that a client may not see. */
type RedactedViewFields = Partial<
  Pick<LiveView, "events" | "changes" | "refusal" | "takesToken" | "errorTexts">
>;

const TOKEN_REFUSED = `The access rules do not allow "${TOKEN_NAME}" to read all keys`;
const RULES_UNKNOWN = "The access rules are unavailable, so changed keys are hidden";
const NO_QUORUM = "Unavailable without a quorum";

/** The cluster's status must not wait long for the access rules. */
const RULES_MS = 500;

const HEADERS = {
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-frame-options": "DENY",
};

export class BrowserPages {
  readonly #options: BrowserPagesOptions;
  /** The most recent view. `#jsonByAudience` caches its JSON for each set of hidden fields. */
  #cachedView: LiveView | null = null;
  readonly #jsonByAudience = new Map<string, string>();
  /** The access rules, which are read once per view. */
  readonly #accessRulesByView = new WeakMap<LiveView, Promise<readonly KvAccessRule[]>>();
  readonly #keyPages: KeyPages;
  readonly #dataPages: DataPages;

  constructor(options: BrowserPagesOptions) {
    this.#options = options;
    this.#keyPages = new KeyPages({ ...options, client: () => this.#storeClient() });
    this.#dataPages = new DataPages(options);
  }

  /** Returns null if the path is not a browser page. */
  async respond(path: string, request: PageRequest): Promise<Page | null> {
    switch (path) {
      case "/":
        return html((await import("./generated/live_page.ts")).page);
      case "/learn":
        return html((await import("./generated/learn_page.ts")).page);
      case "/live":
        return await this.#livePage(request);
      case "/live/load":
        return polledJsonPage(200, JSON.stringify(this.#options.loadHistory()));
      case "/live/keys":
      case "/live/key":
      case "/live/locks": {
        const { status, body } = await this.#keyPages.respond(path, request);
        return polledJsonPage(status, body);
      }
      case "/live/sql/tables":
      case "/live/sql/rows":
      case "/live/sql/statements":
      case "/live/sql/restore":
      case "/live/state":
      case "/live/work": {
        const document = await this.#dataPages.read(path, request);
        const status = "code" in document ? STATUSES[document.code] : 200;
        return polledJsonPage(status, JSON.stringify(document));
      }
      default:
        return null;
    }
  }

  async #livePage(request: PageRequest): Promise<Page> {
    const { guard } = this.#options;
    const refusal = await guard.denialResponse(request);
    const isTrusted = refusal === null;
    const seen = Number(new URLSearchParams(request.query).get("after"));
    const view = await this.#options.view(isTrusted, seen) ?? viewWithoutNode(this.#options);
    const withheld: RedactedViewFields = !isTrusted
      ? {
        events: null,
        changes: null,
        refusal: refusal.body.trim(),
        takesToken: refusal.status === 401,
      }
      : await this.#withheldChanges(view, request);
    const hasErrors = view.errorTexts || view.events?.some(({ errorText }) => errorText);
    const hidden = hasErrors &&
      !await maySeeErrorTexts(request, guard, () => this.mayHaveRules()) &&
      { errorTexts: [], events: view.events?.map(withoutErrorText) ?? null };
    return polledJsonPage(200, this.#serializeView(view, { ...hidden, ...withheld }));
  }

  /** Also true if the access rules cannot be read. Only a cluster with keys has rules. */
  async mayHaveRules(): Promise<boolean> {
    const view = await this.#options.view(false, 0);
    if (!view?.changes) return view === null;
    return await this.#accessRulesFor(view).then((rules) => rules.length > 0, () => true);
  }

  /** Serializes a view once for all clients that have the same access. */
  #serializeView(view: LiveView, withheld: RedactedViewFields): string {
    if (view !== this.#cachedView) this.#jsonByAudience.clear();
    this.#cachedView = view;
    const audience = JSON.stringify(withheld);
    const text = this.#jsonByAudience.get(audience) ?? JSON.stringify({ ...view, ...withheld });
    this.#jsonByAudience.set(audience, text);
    return text;
  }

  async #withheldChanges(view: LiveView, request: PageRequest): Promise<RedactedViewFields> {
    if (view.changes === null) return {};
    const { guard } = this.#options;
    const viewer = await authenticateViewer(request, guard);
    const isAllowed = await maySeeChanges(viewer, () => this.#accessRulesFor(view)).catch(() =>
      null
    );
    if (isAllowed) return {};
    if (isAllowed === null) {
      const hasNoQuorum = view.health.status === "no_quorum";
      return { changes: null, refusal: hasNoQuorum ? NO_QUORUM : RULES_UNKNOWN };
    }
    const refusal = viewer.refusal ?? TOKEN_REFUSED;
    return { changes: null, refusal, takesToken: guard.acceptsToken && !viewer.hasToken };
  }

  /** The read is stale, like that of the changes, so that it also works without a quorum. */
  async #accessRulesFor(view: LiveView): Promise<readonly KvAccessRule[]> {
    const rules = this.#accessRulesByView.get(view) ?? new KeyValueClient(this.#options.client()!)
      .access({ consistency: "stale", timeoutMs: RULES_MS }).then(({ rules }) => rules);
    this.#accessRulesByView.set(view, rules);
    return await rules;
  }

  /** A custom state machine must not receive the queries of the key-value store. */
  async #storeClient(): Promise<Proposer | KeysFailure> {
    const view = await this.#options.view(false, 0);
    const client = this.#options.client();
    if (view?.changes && client !== null) return client;
    const isServed = view?.members.some(({ id, status }) => status && id !== view.witness?.id);
    if (isServed && client !== null) {
      const runsSql = view?.members.some(({ status }) => status?.runsSql);
      const machine = runsSql
        ? "the SQL store in a data format before 12"
        : "a custom state machine";
      return { code: "no_store", message: `This cluster runs ${machine}, so it has no keys` };
    }
    const reason = view === null ? this.#options.waitReason?.() ?? STARTING : "no server responds";
    return { code: "unavailable", message: `Cannot read the keys: ${reason}` };
  }
}

export function html(body: string): Page {
  return { status: 200, contentType: "text/html; charset=utf-8", body, headers: HEADERS };
}

function polledJsonPage(status: number, body: string): Page {
  return { status, contentType: JSON_TYPE, body, headers: HEADERS, isPolled: true };
}

function viewWithoutNode({ clock, waitReason, hasStopped }: BrowserPagesOptions): LiveView {
  const note = waitReason?.() ?? STARTING;
  return {
    look: 0,
    atMs: clock.wallMs(),
    clusterName: null,
    servedBy: null,
    nodeState: hasStopped?.() ? "stopped" : "starting",
    endpoints: [],
    members: [],
    health: unknownVerdict(note, []),
    leaderId: null,
    alarms: [],
    notes: [note],
    events: null,
    changes: null,
    refusal: null,
    takesToken: false,
  };
}
