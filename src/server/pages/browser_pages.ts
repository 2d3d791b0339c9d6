/**
 * The pages for people, in a browser: `/` is the live cluster, `/learn` the one to learn from, and
 * `/live` what the first draws. The pages themselves hold nothing secret, and `/live` tells
 * everybody what `/status` does; events and changed keys only those whom the guard lets in.
 *
 * `/live?after=LOOK` is answered as soon as there is a newer look than that: in a fraction of a
 * second, so that no proxy minds, and at once where another node leads.
 *
 * What a page of another site has a browser ask here changes nothing, and the answer is for the
 * pages from here alone: no other may read, run or frame it.
 *
 * @module
 */
import { unknownVerdict } from "../../client/health/verdict.ts";
import { JSON_TYPE } from "../gateways/http/calls.ts";
import type { Clock, PeerCertificate } from "../../base/runtime/runtime.ts";
import type { LiveView } from "../../core/wire/messages/live_view.ts";
import { STARTING } from "./node_pages.ts";
import type { PageGuard } from "./page_guard.ts";
import type { Page, PageRequest } from "./page_server.ts";

/** What the pages are made of. */
export interface BrowserPagesOptions {
  readonly guard: PageGuard;
  readonly clock: Clock;
  /**
   * The cluster now, or as soon as there is another look than `seen`, for one who may see
   * everything or for somebody else; null while the node starts.
   */
  readonly view: (isTrusted: boolean, seen: number) => Promise<LiveView | null>;
  /** What the node waits for before it starts; nothing unless given. */
  readonly waiting?: () => string | null;
  /** Whether a certificate that the guard lets in may read all keys; none does unless given. */
  readonly mayReadEverything?: (certificate: PeerCertificate) => boolean;
}

/** What of a view is not for everybody, and why somebody does not see it. */
type Withheld = Partial<Pick<LiveView, "events" | "changes" | "refusal" | "takesToken">>;

const KEYS_REFUSED = "The access rules do not allow this certificate to read all keys";

const HEADERS = {
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-frame-options": "DENY",
};

export class BrowserPages {
  readonly #options: BrowserPagesOptions;
  /** The last view, and its text for each who sees another part of it. */
  #view: LiveView | null = null;
  readonly #texts = new Map<string, string>();

  /** Loads nothing before it is asked. */
  constructor(options: BrowserPagesOptions) {
    this.#options = options;
  }

  /** The page at `path`; null where there is none. */
  async answer(path: string, request: PageRequest): Promise<Page | null> {
    switch (path) {
      case "/":
        return html((await import("./generated/live_page.ts")).page);
      case "/learn":
        return html((await import("./generated/learn_page.ts")).page);
      case "/live":
        return await this.#livePage(request);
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
    const body = this.#textOf(view, withheld);
    return { status: 200, contentType: JSON_TYPE, body, headers: HEADERS, isAskedOften: true };
  }

  /** Many look at one view: its text is made once for all who see the same of it. */
  #textOf(view: LiveView, withheld: Withheld): string {
    if (view !== this.#view) this.#texts.clear();
    this.#view = view;
    const audience = JSON.stringify(withheld);
    const text = this.#texts.get(audience) ?? JSON.stringify({ ...view, ...withheld });
    this.#texts.set(audience, text);
    return text;
  }

  /** The token opens everything. A certificate may open the pages, and not every key. */
  async #mayReadKeys(request: PageRequest): Promise<boolean> {
    const { certificate } = request;
    if (certificate === undefined || "reason" in certificate) return true;
    const { guard, mayReadEverything } = this.#options;
    return mayReadEverything?.(certificate) === true || await guard.hasToken(request);
  }
}

/** A whole page, as it is answered. */
export function html(body: string): Page {
  return { status: 200, contentType: "text/html; charset=utf-8", body, headers: HEADERS };
}

/** What there is to see before the node knows its cluster. */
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
