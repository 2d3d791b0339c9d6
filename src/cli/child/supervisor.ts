/**
 * The supervisor process, which starts a command and stops it before its lease expires. The main
 * CLI process renews the lease. See guarded_child.ts.
 *
 * @module
 */
import type {
  HelperPipe,
  HostProcess,
  NamedProcess,
  ProcessGroup,
  SignalName,
} from "../../base/runtime/process.ts";
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import { SystemClock } from "../../adapters/system_clock.ts";
import { printable, toBytes } from "../bytes_text.ts";
import { EXIT_SIGNALS, startChild } from "./child.ts";
import {
  type LeaseMessage,
  readMessages,
  sendMessage,
  type StartMessage,
} from "./supervisor_messages.ts";

/** The child gets SIGTERM and SIGKILL when these fractions of the lease's TTL remain. */
const TERM_SHARE = 1 / 3;
const KILL_SHARE = 1 / 10;

/** The interval between lease checks, as a fraction of the TTL. */
const CHECK_SHARE = 1 / 50;
const CHECK_MS_MAX = 250;

/** The wait for unread renewal messages before the lease is treated as expiring. */
const RECHECK_MS = 5;

/** Descendants that outlive the child by this time are reported. */
const LEFTOVERS_MS = 1_000;

/** The intervals between scans for child processes that run as another user. */
const SCAN_FIRST_MS = 200;
const SCAN_MS_MAX = 60_000;

function describeProcesses(processes: readonly NamedProcess[]): string {
  const names = processes.map(({ pid, name }) => `${pid} (${printable(toBytes(name))})`);
  return `process ${names.join(", ")}`;
}

class Supervisor {
  readonly #host: HostProcess;
  readonly #pipe: HelperPipe;
  readonly #clock: Clock;
  #lease: LeaseMessage = { type: "lease", ttlMs: 0, endsAtMs: 0 };
  #child: ProcessGroup | null = null;
  #heldResourceLabel = "";
  #startedAtMs = 0;
  #nextScanMs = Infinity;
  readonly #reportedPids = new Set<number>();
  #isStopping = false;
  /** True if the last check found the lease close to expiry, and a second check must confirm it. */
  #mustConfirmExpiry = false;
  /** When the child exited. Its descendants may still be running. */
  #childExitedAtMs: number | null = null;
  #hasReportedDescendants = false;
  #checkTimer: TimerHandle = null;

  constructor(host: HostProcess, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
    this.#pipe = host.parentPipe();
    // A termination signal must not terminate the supervisor. After the child has exited, the
    // signal applies to its remaining descendants.
    for (const name of EXIT_SIGNALS) {
      host.onSignal(
        name,
        () => this.#childExitedAtMs === null ? undefined : this.#signalChild(name),
      );
    }
    // The supervisor must keep running when the terminal suspends its process group.
    for (const name of ["SIGTSTP", "SIGTTIN", "SIGTTOU"] as const) host.onSignal(name, () => {});
  }

  /** Processes messages from the main CLI process, and stops the child if that process exits. */
  async run(): Promise<void> {
    this.#host.prepareGroups();
    sendMessage(this.#pipe, { type: "ready" });
    for await (const message of readMessages(this.#pipe)) {
      if (message.type === "lease") this.#onLeaseRenewed(message);
      if (message.type === "start") void this.#startChild(message);
      if (message.type === "signal") this.#signalChild(message.name);
    }
    if (this.#child === null) this.#host.exitNow(0);
    this.#terminateChild();
  }

  #onLeaseRenewed(message: LeaseMessage): void {
    this.#lease = message;
    // This message may be stale, with a newer renewal queued after it, so confirm again.
    this.#mustConfirmExpiry = false;
    if (this.#child !== null) this.#checkLeaseAndChild();
  }

  async #startChild({ what, command, environment }: StartMessage): Promise<void> {
    // The child would be stopped immediately.
    if (this.#remainingTtlFraction() <= TERM_SHARE) return this.#host.exitNow(0);
    const child = startChild(this.#host, { command, environment, input: "inherit" });
    this.#child = child;
    this.#heldResourceLabel = what;
    this.#startedAtMs = this.#host.nowMs();
    this.#nextScanMs = this.#startedAtMs + SCAN_FIRST_MS;
    sendMessage(this.#pipe, { type: "started", group: child.id });
    this.#checkLeaseAndChild();
    const code = await child.ended;
    this.#childExitedAtMs = this.#host.nowMs();
    sendMessage(this.#pipe, { type: "ended", code });
    this.#checkLeaseAndChild();
  }

  #signalChild(name: SignalName): void {
    const killsLeftovers = this.#childExitedAtMs !== null && EXIT_SIGNALS.includes(name);
    this.#child?.signal(killsLeftovers ? "SIGKILL" : name);
  }

  /** Writes directly to stderr, because the main CLI process may have exited. */
  #reportUnstoppable(): void {
    const found =
      this.#child?.otherUserProcesses().filter(({ pid }) => !this.#reportedPids.has(pid)) ?? [];
    if (found.length === 0) return;
    found.forEach(({ pid }) => this.#reportedPids.add(pid));
    const pidsText = found.map(({ pid }) => pid).join(" ");
    const lines = [
      `error: cannot stop ${describeProcesses(found)}, which runs as another user`,
      `  why:  ${this.#heldResourceLabel} was lost, so the process may run at the same time as the next holder`,
      `  fix:  if the process is still running, stop it now: sudo kill ${pidsText}`,
      "        next time, run sudo raft … -- CMD instead of raft … -- sudo CMD",
    ];
    this.#host.standardError.write(`${lines.join("\n")}\n`).catch(() => {});
  }

  /**
   * Warns of processes that run as another user, and so cannot be stopped, before the lease is
   * lost. The scan is expensive, so its interval doubles each time.
   */
  #scanProcesses(): void {
    const nowMs = this.#host.nowMs();
    if (nowMs < this.#nextScanMs) return;
    this.#nextScanMs = nowMs + Math.min(nowMs - this.#startedAtMs, SCAN_MS_MAX);
    if (this.#isStopping) {
      // A script may start many such processes in sequence. Report only the first few.
      this.#nextScanMs = this.#reportedPids.size < 3 ? nowMs + SCAN_FIRST_MS : Infinity;
      return this.#reportUnstoppable();
    }
    const found = this.#child!.otherUserProcesses();
    if (found.length === 0) return;
    this.#nextScanMs = Infinity;
    sendMessage(this.#pipe, { type: "outOfReach", who: describeProcesses(found) });
  }

  #terminateChild(): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    sendMessage(this.#pipe, { type: "cutShort" });
    // Scan before sending SIGTERM, because some descendants can be found only through their parent.
    this.#nextScanMs = 0;
    this.#scanProcesses();
    this.#child?.signal("SIGTERM");
    // A suspended process handles SIGTERM only after it is resumed.
    this.#child?.signal("SIGCONT");
  }

  /** Returns a lower bound on the remaining lease time, as a fraction of the TTL. */
  #remainingTtlFraction(): number {
    return (this.#lease.endsAtMs - this.#host.uptimeMs()) / this.#lease.ttlMs;
  }

  /** Stops the child if the lease is about to expire. Exits after all descendants have exited. */
  #checkLeaseAndChild(): void {
    const leftShare = this.#remainingTtlFraction();
    let pauseMs = Math.min(CHECK_MS_MAX, this.#lease.ttlMs * CHECK_SHARE);
    // Check twice, because renewal messages may still be unread if this process was paused.
    const isSure = leftShare > TERM_SHARE || this.#isStopping || this.#mustConfirmExpiry;
    this.#mustConfirmExpiry = !isSure;
    if (!isSure) pauseMs = RECHECK_MS;
    else if (leftShare <= TERM_SHARE) this.#terminateChild();
    if (isSure && leftShare <= KILL_SHARE) this.#child?.signal("SIGKILL");
    this.#scanProcesses();

    if (this.#childExitedAtMs !== null) {
      if (this.#child?.isAlive() !== true) {
        sendMessage(this.#pipe, { type: "finished" });
        return this.#host.exitNow(0);
      }
      const sinceMs = this.#host.nowMs() - this.#childExitedAtMs;
      if (sinceMs >= LEFTOVERS_MS && !this.#hasReportedDescendants) {
        this.#hasReportedDescendants = true;
        sendMessage(this.#pipe, { type: "leftovers" });
      }
      pauseMs = Math.min(pauseMs, 1 + sinceMs / 4);
    }
    if (this.#checkTimer !== null) this.#clock.clearTimer(this.#checkTimer);
    this.#checkTimer = this.#clock.setTimer(() => this.#checkLeaseAndChild(), pauseMs);
  }
}

export async function runSupervisor(
  host: HostProcess,
  clock: Clock = new SystemClock(),
): Promise<void> {
  await new Supervisor(host, clock).run();
}
