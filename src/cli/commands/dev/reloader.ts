/**
 * Keeps the node of `raft dev` on the newest code that works. Each version of the user's code runs
 * in its own child process, and all use the same data directory. A _reload_ has these steps:
 *
 * 1. A new process loads the code. If that fails, the old process keeps serving.
 * 2. The old process stops its Raft node, which releases the directory and the port.
 * 3. The new process starts its node. If that fails, the old process starts its node again.
 * 4. After a successful start of the new node, the old process is killed.
 *
 * A _reset_ is a reload that deletes the state before step 3, and so creates a new cluster.
 *
 * @module
 */
import { pause } from "../../../base/runtime/pause.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { SourceFiles } from "../../host/modules/source_files.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { resetDevelopmentDirectory } from "../../../server/node/options/development_mode.ts";
import type { CommandContext } from "../../command.ts";
import { formatErrorText, toErrorReport } from "../../errors/error_report.ts";
import { type DevSettings, NodeProcess } from "./node_process.ts";

const POLL_MS = 100;
/** An editor may save a file in several steps. */
const SETTLE_MS = 30;

interface ReloaderOptions
  extends Pick<CommandContext, "host" | "info" | "signal" | "style" | "warn"> {
  readonly runtime: Runtime;
  readonly settings: DevSettings;
  /** Called after the first start, and after each reset. */
  readonly onNewCluster: () => Promise<void>;
}

export function notRunningError(): UsageError {
  return new UsageError("The node is not running", { fix: ["correct the code, or type reload"] });
}

export class Reloader {
  readonly #options: ReloaderOptions;
  /** The files that `watch` polls for changes. */
  #sources = new SourceFiles([]);
  /** The files of the last successful load. They stay watched even if the next load fails. */
  #loadedFiles: readonly string[] = [];
  /** The warnings of the last successful load, which a reload does not repeat. */
  #warnings: readonly string[] = [];
  /** The process that runs the node. */
  #serving: NodeProcess | null = null;
  /** The process that is loading new code. `#cancelLoad` sets it to null. */
  #loading: NodeProcess | null = null;
  /** True after the first successful start of a node. */
  #hasStarted = false;
  /** True until `onNewCluster` has succeeded for the current cluster. */
  #isClusterNew = true;
  /**
   * Remembers `raft dev --reset` until the first start. If the code does not load at first, the
   * reset must still happen after the user has corrected it.
   */
  #wasResetRequested = false;
  /** Runs reloads and prompt commands one at a time. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(options: ReloaderOptions) {
    this.#options = options;
    options.signal.addEventListener("abort", () => this.#cancelLoad());
  }

  /**
   * Reloads after each change, until the signal is aborted.
   *
   * @param onReported Called after output, so that the caller can show its prompt again.
   */
  async watch(onReported: () => void): Promise<void> {
    const { info, runtime: { clock }, signal } = this.#options;
    while (!signal.aborted) {
      if (this.#serving?.hasEnded) {
        this.#serving = null;
        info("The node has stopped. It starts again after the next change.");
        onReported();
      }
      if (this.#sources.hasChanged) {
        // Watch nothing until the load begins, so that this change causes only one reload.
        this.#sources = new SourceFiles([]);
        this.#cancelLoad();
        await pause(SETTLE_MS, { clock, signal });
        // The loop does not wait, because the next change must be able to cancel this load.
        void this.reload({ reset: false }).catch((error) => this.report(error)).then(onReported);
      }
      await pause(POLL_MS, { clock, signal });
    }
  }

  /** If the code does not load, this prints the error and resolves. A failed start rejects. */
  reload({ reset }: { readonly reset: boolean }): Promise<void> {
    return this.#enqueue(() => this.#reloadNow(reset));
  }

  async #reloadNow(isResetRequested: boolean): Promise<void> {
    const { host, info, settings: { file, listen }, signal } = this.#options;
    const isInitialResetDue = this.#wasResetRequested && !this.#hasStarted;
    const reset = isResetRequested || isInitialResetDue;
    this.#wasResetRequested = reset;
    const startMs = host.nowMs();
    // `raft dev` may have begun to stop while this reload was queued.
    const next = signal.aborted ? null : await this.#load();
    if (next === null) return;
    const previous = this.#serving;
    await this.#switchTo(next, reset);
    this.#hasStarted = true;
    const tookMs = Math.round(host.nowMs() - startMs);
    const done = previous ? `Reloaded ${file} in ${tookMs} ms` : `Serving ${file} at ${listen}`;
    info(reset ? `${done}, with the initial state` : done);
    await this.#announceNewCluster();
  }

  async #announceNewCluster(): Promise<void> {
    if (this.#isClusterNew) await this.#options.onNewCluster();
    this.#isClusterNew = false;
  }

  /** The previous process lives until the next node has started, so that it can take over again. */
  async #switchTo(next: NodeProcess, reset: boolean): Promise<void> {
    const { info, runtime, settings } = this.#options;
    const previous = this.#serving;
    let wasReset = false;
    try {
      await this.#stopNode();
      if (reset) {
        await resetDevelopmentDirectory(runtime, settings.dataPath);
        this.#isClusterNew = true;
        wasReset = true;
      }
      await next.request({ action: "start" });
    } catch (error) {
      await next.kill();
      if (wasReset && this.#hasStarted) info("The state was deleted.");
      if (previous !== null) await this.#startAgain(previous);
      throw error;
    }
    this.#serving = next;
    await previous?.kill();
  }

  async #startAgain(previous: NodeProcess): Promise<void> {
    try {
      await previous.request({ action: "start" });
    } catch {
      // The caller reports the error of the new code, and `watch` reports that the node has
      // stopped.
      return await previous.kill();
    }
    this.#options.info("The previous code keeps serving.");
    // A rejection here would hide the error of the new code.
    await this.#announceNewCluster().catch((error) => this.report(error));
  }

  showState(field: string | undefined): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#serving === null) throw notRunningError();
      await this.#serving.request({ action: "state", field });
    });
  }

  async report(error: unknown): Promise<void> {
    const { host, style } = this.#options;
    const report = toErrorReport(error, { isWrite: false, name: "dev" });
    await host.standardError.write(formatErrorText(report, style));
  }

  close(): Promise<void> {
    return this.#enqueue(() => this.#stopNode().then(() => this.kill()));
  }

  /** Ends the node without a snapshot. */
  async kill(): Promise<void> {
    await this.#serving?.kill();
  }

  /** Loads the code in a new process. Returns null if the load fails or is cancelled. */
  async #load(): Promise<NodeProcess | null> {
    const { host, info, runtime, settings } = this.#options;
    // Record the files' modification times first, so that an edit during the load causes a reload.
    const sources = this.#sources = new SourceFiles([settings.file, ...this.#loadedFiles]);
    const next = this.#loading = new NodeProcess(host, runtime.clock, settings);
    const isCancelled = (): boolean => this.#loading === null;
    try {
      const { files, warnings = [] } = await next.request({ action: "load" });
      this.#loadedFiles = files!;
      sources.add(this.#loadedFiles);
      this.#showNewWarnings(warnings);
      return isCancelled() ? null : next;
    } catch (error) {
      await next.kill();
      // Cancelling kills the process, so this error is not a fault in the user's code.
      if (isCancelled()) return null;
      await this.report(error);
      info(this.#serving ? "The previous code keeps serving." : "Waiting for a change.");
      return null;
    } finally {
      this.#loading = null;
    }
  }

  #showNewWarnings(warnings: readonly string[]): void {
    for (const warning of warnings) {
      if (!this.#warnings.includes(warning)) this.#options.warn(`warning: ${warning}`);
    }
    this.#warnings = warnings;
  }

  /**
   * Kills the loading process. If its code hangs, it would otherwise block all work in `#queue`.
   */
  #cancelLoad(): void {
    void this.#loading?.kill();
    this.#loading = null;
  }

  async #stopNode(): Promise<void> {
    // A clean stop takes a snapshot, so the next node does not replay old commands with the edited
    // code. A failed stop is safe to ignore: the next node then replays them, and refuses to start
    // if their writes differ.
    await this.#serving?.request({ action: "stop" }).catch(() => {});
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(work);
    // The caller receives the failure through `done`. Later work must still run.
    this.#queue = done.catch(() => {});
    return done;
  }
}
