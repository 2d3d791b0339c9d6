/**
 * The browser pages. `/` shows the live cluster, `/learn` is the interactive tutorial, and `/live`
 * and `/live/load` return the JSON that `/` displays.
 *
 * The HTML pages contain no secrets. `/live` gives every client the same information as `/status`.
 * It includes events and key changes only for clients that `PageGuard` authorizes.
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
import { JSON_TYPE } from "../gateways/http/calls.ts";
import type { Clock, PeerCertificate } from "../../base/runtime/runtime.ts";
import type { LiveLoad, LiveView } from "../../core/wire/messages/live_view.ts";
import { STARTING } from "./node_pages.ts";
import type { PageGuard } from "./page_guard.ts";
import type { Page, PageRequest } from "./page_server.ts";

export interface BrowserPagesOptions {
  readonly guard: PageGuard;
  readonly clock: Clock;
  /**
   * Waits for the next view if the current one has the number `seen`. `isTrusted` is true if the
   * client may see events and keys. Returns null while the node is starting.
   */
  readonly view: (isTrusted: boolean, seen: number) => Promise<LiveView | null>;
  readonly load: () => LiveLoad;
  /** Returns what the node is waiting for before it can start, or null. */
  readonly waiting?: () => string | null;
  /** Returns true if the certificate may read all keys. Default: no certificate may. */
  readonly mayReadEverything?: (certificate: PeerCertificate) => boolean;
}

/** Overrides for the view fields that a client may not see. */
type Withheld = Partial<Pick<LiveView, "events" | "changes" | "refusal" | "takesToken">>;

const KEYS_REFUSED = "The access rules do not allow this certificate to read all keys";

const HEADERS = {
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-frame-options": "DENY",
};

export class BrowserPages {
  readonly #options: BrowserPagesOptions;
  /** The most recent view. `#texts` caches its JSON for each set of hidden fields. */
  #view: LiveView | null = null;
  readonly #texts = new Map<string, string>();

  constructor(options: BrowserPagesOptions) {
    this.#options = options;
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
        return json(200, JSON.stringify(this.#options.load()));
      default:
        return null;
    }
  }

  async #livePage(request: PageRequest): Promise<Page> {
    const { guard, clock } = this.#options;
    const refusal = await guard.refusal(request);
    const isTrusted = refusal === null;
    const seen = Number(new URLSearchParams(request.query).get("after"));
    const view = await this.#options.view(isTrusted, seen) ??
      startingView(clock.wallMs(), this.#options.waiting?.() ?? STARTING);
    const withheld: Withheld = !isTrusted
      ? {
        events: null,
        changes: null,
        refusal: refusal.body.trim(),
        takesToken: refusal.status === 401,
      }
      : await this.#mayReadKeys(request)
      ? {}
      : { changes: null, refusal: KEYS_REFUSED, takesToken: guard.takesToken };
    return json(200, this.#textOf(view, withheld));
  }

  /** Serializes a view once for all clients that have the same access. */
  #textOf(view: LiveView, withheld: Withheld): string {
    if (view !== this.#view) this.#texts.clear();
    this.#view = view;
    const audience = JSON.stringify(withheld);
    const text = this.#texts.get(audience) ?? JSON.stringify({ ...view, ...withheld });
    this.#texts.set(audience, text);
    return text;
  }

  /** The token grants full access, but an accepted certificate may lack access to all keys. */
  async #mayReadKeys(request: PageRequest): Promise<boolean> {
    const { certificate } = request;
    if (certificate === undefined || "reason" in certificate) return true;
    const { guard, mayReadEverything } = this.#options;
    return mayReadEverything?.(certificate) === true || await guard.hasToken(request);
  }
}

export function html(body: string): Page {
  return { status: 200, contentType: "text/html; charset=utf-8", body, headers: HEADERS };
}

function json(status: number, body: string): Page {
  return { status, contentType: JSON_TYPE, body, headers: HEADERS, isPolled: true };
}

function startingView(atMs: number, note: string): LiveView {
  return {
    look: 0,
    atMs,
    clusterName: null,
    servedBy: null,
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
