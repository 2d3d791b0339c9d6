/**
 * The public API for the metrics, probes and web page of a node. The code of the pages is loaded
 * when a monitor is opened.
 *
 * @module
 */
import { hostOf, splitAtPort } from "../../base/address.ts";
import { invalidArgument, reportUnknownOptions } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { detectProcessUsage, detectRuntime } from "../../adapters/detect.ts";
import type { ProcessUsage } from "../../base/runtime/process.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { knownOptions } from "../../client/known_options.ts";
import { type Logger, silentLogger, withAdaptedLogger } from "../../base/logger.ts";
import { checkTlsSource, Credentials, type TlsSource } from "../../wire/security/credentials.ts";
import { checkAllowedHosts } from "../node/options/check_options.ts";
import { isOnNetwork } from "../node/options/open_ports.ts";
import { PLAIN_TOKEN_FIX } from "../../base/advice/security_advice.ts";
import { serverIssuer } from "../node/port/server_issuer.ts";
import type { HttpPages } from "../pages/http_pages.ts";
import type * as httpPages from "../pages/http_pages.ts";

let pagesLoaded: Promise<typeof httpPages> | null = null;

/**
 * Imports the HTTP pages. The import is cached for tests in virtual time. See optional_parts.ts.
 */
export function loadPages(): Promise<typeof httpPages> {
  return pagesLoaded ??= import("../pages/http_pages.ts");
}

/** The options of {@linkcode RaftMonitor.open}. */
export interface RaftMonitorOptions {
  /** Serves the pages on this address, as `HOST:PORT`. Default: no port is opened. */
  readonly listen?: Address | undefined;
  /** The path under which {@linkcode RaftMonitor.handle} serves the pages, such as `/raft`. */
  readonly basePath?: string | undefined;
  /**
   * Grants access to events and keys. Access rules apply to it under the name `http-token`. It must
   * have at least 16 characters. A function is called for each request, so that you can rotate the
   * token. Default: no access by token.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /** If true, the token also grants read access to SQL data and typed state. Default: false. */
  readonly data?: boolean | undefined;
  /**
   * Serves HTTPS on `listen` with this secret or node certificate. A client with an operator certificate then
   * needs no token. Default: plain HTTP.
   */
  readonly tls?: TlsSource | undefined;
  /** Allows `token` without `tls` if `listen` is not a loopback address. Default: false. */
  readonly insecure?: boolean | undefined;
  /**
   * Additional host names that a URL may use if `listen` is a loopback address and there is no
   * `tls`, such as the name of a reverse proxy. IP addresses, `localhost` and the host names of the
   * members are always allowed. Other names are rejected, to prevent DNS rebinding.
   */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Receives the log messages of the HTTP server. Default: nothing is logged. */
  readonly logger?: Logger | undefined;
  /** Provides the network and the clock. Default: the current JavaScript runtime. */
  readonly runtime?: Runtime | undefined;
  /**
   * The name of the token in error messages.
   *
   * @ignore
   */
  readonly tokenName?: string;
  /**
   * Returns the memory and CPU time of the process.
   *
   * @ignore
   */
  readonly usage?: () => ProcessUsage;
}

const NAMES = [
  ...["listen", "basePath", "token", "data", "tls", "insecure", "logger", "runtime"],
  "allowedHosts",
];
const OPEN = knownOptions("RaftMonitor.open", { names: NAMES, internal: ["tokenName", "usage"] });

export let pagesOf: (monitor: RaftMonitor) => HttpPages;

/**
 * Serves `/metrics`, `/health`, `/status`, `/readyz`, `/livez`, `/events` and the live web page of
 * one node, on its own port or from your HTTP server.
 *
 * Open the monitor before the node, and pass it to `Raft.start`. It then also responds while the
 * node discovers its cluster, restores a backup or repairs its data directory.
 *
 * @example
 * ```ts
 * import { Raft, RaftMonitor } from "raft";
 *
 * await using monitor = await RaftMonitor.open({ basePath: "/raft" });
 * await using raft = await Raft.start({
 *   nodeId: 1,
 *   dataPath: "data/1",
 *   listen: "127.0.0.1:0",
 *   formation: { kind: "bootstrap" },
 *   monitor,
 * });
 * const response = await monitor.handle(new Request("http://localhost/raft/livez"));
 * console.log(response.status); // 200
 * ```
 */
export class RaftMonitor {
  /** Responds to a request from your own HTTP server. You can pass it on without binding it. */
  readonly handle: (request: Request) => Promise<Response>;
  readonly #pages: HttpPages;

  static {
    pagesOf = (monitor) => monitor.#pages;
  }

  private constructor(pages: HttpPages) {
    this.#pages = pages;
    this.handle = (request) => pages.fetch(request);
  }

  /**
   * Creates the monitor, and starts listening if `listen` is set.
   *
   * @throws {InvalidRequestError} If an option is invalid.
   * @throws {NetworkError} If the monitor cannot listen on the address.
   */
  static async open(options: RaftMonitorOptions = {}): Promise<RaftMonitor> {
    checkMonitorOptions(options);
    const { listen, basePath = "", token, tls, insecure = false } = options;
    const { logger = silentLogger } = withAdaptedLogger(options);
    const runtime = await (options.runtime ?? detectRuntime());
    if (exposesToken(runtime, options) && insecure !== true) {
      throw new InvalidRequestError(
        `Cannot accept a token on ${listen} without HTTPS: others on the network could read it`,
        { fix: PLAIN_TOKEN_FIX },
      );
    }
    const { network, clock, files } = runtime;
    const readToken = async (): Promise<Uint8Array> =>
      new TextEncoder().encode(typeof token === "function" ? await token() : token);
    const { openHttpPages } = await loadPages();
    const nodeHosts = new Set<string>();
    const { allowedHosts = [] } = options;
    const issuer = serverIssuer(
      () => [hostOf(listen ?? ""), ...allowedHosts, ...nodeHosts],
      network.routes,
    );
    const pages = await openHttpPages({
      listen,
      basePath: basePath.replace(/\/+$/, ""),
      readToken: token === undefined ? null : readToken,
      allowedHosts,
      data: options.data === true,
      tokenName: options.tokenName ?? "token",
      tls: tls && new Credentials(tls, { network, clock, files, holder: "node", logger, issuer }),
      onAttach: (node) => node.hosts.forEach((host) => nodeHosts.add(host)),
      network,
      clock,
      logger,
      usage: options.usage ?? await detectProcessUsage(),
    });
    return new RaftMonitor(pages);
  }

  /** The address of the monitor's own port, or null if it has none. */
  get address(): Address | null {
    return this.#pages.address;
  }

  /** Closes the monitor's port. The node keeps running. */
  close(): Promise<void> {
    return this.#pages.close();
  }

  /** Closes the monitor at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** True if browsers would send the token over the network unencrypted. */
function exposesToken(runtime: Runtime, { listen, token, tls }: RaftMonitorOptions): boolean {
  if (listen === undefined || token === undefined || tls !== undefined) return false;
  return isOnNetwork(runtime, splitAtPort(listen)!);
}

function checkMonitorOptions(options: RaftMonitorOptions): void {
  reportUnknownOptions(options, OPEN);
  const { listen, basePath = "/", token = "", data = false, tls } = options;
  if (listen !== undefined && (typeof listen !== "string" || splitAtPort(listen) === null)) {
    throw invalidArgument("listen", listen, "HOST:PORT");
  }
  if (typeof basePath !== "string" || !/^(?:\/[\w./~-]*)?$/.test(basePath)) {
    throw invalidArgument("basePath", basePath, 'a path such as "/raft"');
  }
  if (typeof token !== "string" && typeof token !== "function") {
    throw new InvalidRequestError("Cannot use token: expected a string or a function");
  }
  checkAllowedHosts("allowedHosts", options.allowedHosts);
  if (typeof data !== "boolean") throw invalidArgument("data", data, "true or false");
  if (data && options.token === undefined) {
    throw new InvalidRequestError("Cannot use data without token: anonymous visitors see no data");
  }
  if (tls === undefined) return;
  checkTlsSource(tls);
  if (listen !== undefined) return;
  throw new InvalidRequestError("Cannot use tls without listen: it applies only to that port", {
    fix: ["if your own server calls monitor.handle, configure TLS in that server"],
  });
}

const claimed = new WeakSet<RaftMonitor>();

/** Reserves a monitor for one `Raft` object. After `release`, its probes fail. */
export function claimMonitor(
  monitor: RaftMonitor,
): { readonly pages: HttpPages; release(): void } {
  if (claimed.has(monitor)) {
    throw new InvalidRequestError("Cannot use monitor: another node already uses it", {
      fix: ["open one monitor for each node"],
    });
  }
  claimed.add(monitor);
  const pages = pagesOf(monitor);
  pages.detach(null);
  const release = (): void => {
    claimed.delete(monitor);
    pages.markStopped();
  };
  return { pages, release };
}
