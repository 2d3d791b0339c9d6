/**
 * The lifetime of a `Raft` object. It covers one run of a node, or several runs if the autopilot
 * restarts the node (supervisor.ts).
 *
 * @module
 */
import { checkNumber } from "../../base/checks.ts";
import { AbortedError, NoQuorumError } from "../../base/errors.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { type Logger, silentLogger } from "../../base/logger.ts";
import { TLS_REVOKED_FILE } from "../../core/storage/directory/tls_settings_file.ts";
import { RemovedError } from "../node/cluster/removed_error.ts";
import type { NodeOptions } from "../node/options/node_options.ts";
import type { Port } from "../node/port/port.ts";
import { RaftNode, type StopOptions, type StopReason } from "../node/raft_node.ts";
import type { WaitOptions } from "../node/clients/wait_limiter.ts";
import type { HttpPages } from "../pages/http_pages.ts";
import { openApiPort, openEtcdPort } from "./gateways.ts";
import { loadLeave } from "./optional_parts.ts";
import { claimMonitor } from "./raft_monitor.ts";
import type { LifecycleOptions } from "./start_options.ts";

/** The default time for leaving the cluster and stopping. It fits a grace period of 5 seconds. */
const LEAVE_ON_STOP_MS = 4_500;

/** Without a logger, an application would otherwise not learn why a start is waiting. */
const WARNINGS_TO_CONSOLE: Logger = {
  ...silentLogger,
  warn: (message, fields = {}) => console.warn(`raft: ${message}`, fields),
  error: (message, fields = {}) => console.error(`raft: ${message}`, fields),
};

type Options = LifecycleOptions & Pick<NodeOptions, "logger" | "dataPath">;

export class Lifecycle {
  /** Resolves after the last node has stopped. */
  readonly stopped: Promise<StopReason>;
  /** Receives the messages that no running node logs. */
  readonly logger: Logger;
  /** True while the node requests its own removal, which is then not an error. */
  isLeaving = false;
  /** Called after each start of a node. */
  onStarted: (node: RaftNode) => void = () => {};
  /** Null if the node never restarts. */
  lastingClient: { readonly client: RaftClient } | null = null;
  readonly #options: Options;
  readonly #monitor: ReturnType<typeof claimMonitor> | null;
  readonly #stopping = new AbortController();
  readonly #onAbort = (): void => void this.stop({}).catch(() => {});
  #node: RaftNode | null = null;
  #leaving: Promise<void> | null = null;
  /** The options of the last call to `stop`. They also apply to a node that is still starting. */
  #stopOptions: StopOptions = {};
  #hasEnded = false;
  #resolveStopped: (reason: StopReason) => void = () => {};
  /** Called when a node starts or the lifecycle ends. */
  readonly #waiters = new Set<() => void>();

  /** Calls `begin`, which must resolve after a node has started or the lifecycle has ended. */
  static async open(
    options: Options,
    begin: (lifecycle: Lifecycle) => Promise<void>,
  ): Promise<Lifecycle> {
    const { signal, leaveOnStop, logger } = options;
    if (signal?.aborted) throw new AbortedError(signal, "no");
    const lifecycle = new Lifecycle(options);
    try {
      // Load this code now, because the package may be replaced on disk before the node stops.
      if (leaveOnStop === true) await loadLeave();
      // The monitor has its own credentials, which were loaded without a data directory. The
      // start of the node reports an unusable copy.
      const monitorTls = lifecycle.pages?.tls;
      const copyPath = `${options.dataPath}/${TLS_REVOKED_FILE}`;
      if (monitorTls) await monitorTls.recallRevocations(copyPath).catch(() => {});
      await begin(lifecycle);
    } catch (error) {
      lifecycle.end(error as Error);
      throw error;
    }
    if (signal?.aborted || lifecycle.#node === null) {
      const { error } = await lifecycle.stopped;
      throw error ?? new AbortedError(signal?.aborted ? signal : AbortSignal.abort(), "no");
    }
    if (logger === undefined) void lifecycle.stopped.then(reportFailure);
    return lifecycle;
  }

  private constructor(options: Options) {
    this.#options = options;
    this.#monitor = options.monitor === undefined ? null : claimMonitor(options.monitor);
    this.logger = options.logger ?? WARNINGS_TO_CONSOLE;
    this.stopped = new Promise((resolve) => this.#resolveStopped = resolve);
    options.signal?.addEventListener("abort", this.#onAbort);
  }

  /** The running node. During a restart and after the end, the node that ran last. */
  get node(): RaftNode {
    return this.#node!;
  }

  get client(): RaftClient {
    return (this.lastingClient ?? this.node).client;
  }

  get pages(): HttpPages | undefined {
    return this.#monitor?.pages;
  }

  /** Aborted when no further node may start. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Starts the only node, whose stop ends the lifecycle. */
  async startOnce(port: Port, options: NodeOptions): Promise<void> {
    const node = await this.startNode(port, options);
    void node.stopped.then(({ error }) => this.end(error));
  }

  async startNode(
    port: Port,
    options: NodeOptions,
    prepare: (node: RaftNode) => void = () => {},
  ): Promise<RaftNode> {
    const { pages } = this;
    const node = await RaftNode.start(port, {
      ...(pages && { usage: pages.usage }),
      ...options,
      isLeaving: () => this.isLeaving || options.isLeaving?.() === true,
    }, { etcd: openEtcdPort, api: openApiPort });
    this.#node = node;
    // The autopilot must not rejoin the cluster after a deliberate removal.
    void node.stopped.then(() => this.isLeaving && this.#stopping.abort());
    prepare(node);
    pages?.attach(node);
    this.onStarted(node);
    this.#wakeWaiters();
    if (this.stopping.aborted) this.stop(this.#stopOptions).catch(() => {});
    return node;
  }

  end(error: Error | null): void {
    this.#hasEnded = true;
    this.#options.signal?.removeEventListener("abort", this.#onAbort);
    this.#monitor?.release();
    this.#resolveStopped({ error: this.isLeaving && error instanceof RemovedError ? null : error });
    this.#wakeWaiters();
  }

  async stop(options: StopOptions): Promise<void> {
    const { handOver = true, timeoutMs = LEAVE_ON_STOP_MS } = options;
    checkNumber("timeoutMs", timeoutMs, { min: 0 });
    this.#stopOptions = options;
    this.#stopping.abort();
    const node = this.#node;
    // A pending call to `leave` is no substitute, because the stop would interrupt it.
    const leaves = this.#options.leaveOnStop === true && handOver && this.#leaving === null;
    if (leaves && node?.isStopping === false) {
      this.isLeaving = true;
      const within = { clock: node.runtime.clock, logger: this.logger, timeoutMs };
      this.#leaving = loadLeave().then(({ leaveOnStop }) => leaveOnStop(node, within));
      await this.#leaving;
    } else if (this.#leaving !== null && handOver && options.timeoutMs === undefined) {
      // A repeated signal must not cut the removal short.
      await this.#leaving;
    }
    await node?.stop(options);
    await this.stopped;
  }

  async leave(options: WaitOptions): Promise<void> {
    const { removeSelf } = await loadLeave();
    this.isLeaving = true;
    try {
      await removeSelf(this.node, options);
    } catch (error) {
      this.isLeaving = this.#leaving !== null;
      throw error;
    }
    this.#leaving ??= this.node.stop();
    await this.stop({});
  }

  /** Resolves when a node other than `previous` has started, or the lifecycle has ended. */
  async nextStart(previous: RaftNode | null): Promise<void> {
    while (this.#node === previous && !this.#hasEnded) {
      await new Promise<void>((resolve) => this.#waiters.add(resolve));
    }
  }

  /** Runs `wait` on the current node, and again on the next node after a restart. */
  async waitAcrossRestarts<Result>(
    options: WaitOptions,
    wait: (node: RaftNode, options: WaitOptions) => Promise<Result>,
  ): Promise<Result> {
    const { clock } = this.node.runtime;
    const startMs = clock.nowMs();
    const remaining = (): WaitOptions => {
      const { timeoutMs, signal } = options;
      if (typeof timeoutMs !== "number") return { signal };
      return { signal, timeoutMs: Math.max(0, Math.round(startMs + timeoutMs - clock.nowMs())) };
    };
    for (let within = options;; within = remaining()) {
      const { node } = this;
      try {
        return await wait(node, within);
      } catch (error) {
        if (this.lastingClient === null || !node.isStopping) throw error;
        await node.limiter.runLimited(remaining(), {
          begin: () => this.nextStart(node),
          applied: "no",
          timeoutError: () =>
            new NoQuorumError(`Not ready after ${options.timeoutMs} ms: the node is restarting`),
        });
        if (this.node === node) throw (await this.stopped).error ?? error;
      }
    }
  }

  #wakeWaiters(): void {
    for (const resolve of this.#waiters) resolve();
    this.#waiters.clear();
  }
}

/** Prints a fatal error if the application has configured no logger. */
function reportFailure({ error }: StopReason): void {
  if (error !== null) console.error("The node has failed and stopped:", error);
}
