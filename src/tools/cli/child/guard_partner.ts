/**
 * The supervisor ("partner") process for a command that runs under a lease. It starts the command
 * and stops it before the lease expires. The main CLI process (the "guard") renews the lease. See
 * guarded_child.ts.
 *
 * @module
 */
import type {
  HostProcess,
  NamedProcess,
  PartnerLine,
  ProcessGroup,
  SignalName,
} from "../../../base/runtime/process.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import { SystemClock } from "../../../base/runtime/system_clock.ts";
import { printable, toBytes } from "../bytes_text.ts";
import { ENDING_SIGNALS, startChild } from "./child.ts";
import {
  type LeaseMessage,
  readMessages,
  sendMessage,
  type StartMessage,
} from "./partner_messages.ts";

/**
 * The child gets SIGTERM when `END_SHARE` of the lease's TTL remains, and SIGKILL when `KILL_SHARE`
 * remains.
 */
const END_SHARE = 1 / 3;
const KILL_SHARE = 1 / 10;

/**
 * The interval between lease checks, as a fraction of the TTL. `LOOK_MS_MAX` is its upper limit.
 */
const LOOK_SHARE = 1 / 50;
const LOOK_MS_MAX = 250;

/**
 * How long to wait for pending renewal messages to be read before treating the lease as expiring.
 */
const NEWS_MS = 5;

/**
 * How long the child's descendants may keep running after the child exits before they are reported.
 */
const LEFTOVERS_MS = 1_000;

/**
 * The initial and the maximum interval between scans for child processes that run as another user.
 */
const REACH_FIRST_MS = 200;
const REACH_MS_MAX = 60_000;

function describe(processes: readonly NamedProcess[]): string {
  const names = processes.map(({ pid, name }) => `${pid} (${printable(toBytes(name))})`);
  return `process ${names.join(", ")}`;
}

class GuardPartner {
  readonly #host: HostProcess;
  readonly #line: PartnerLine;
  readonly #clock: Clock;
  #lease: LeaseMessage = { type: "lease", ttlMs: 0, endsAtMs: 0 };
  #child: ProcessGroup | null = null;
  #what = "";
  #startedAtMs = 0;
  /** The time of the next scan for processes that run as another user. */
  #reachAtMs = Infinity;
  /** The process ids that were already reported as impossible to stop. */
  readonly #unstopped = new Set<number>();
  #isAsked = false;
  /** True if the last check found the lease close to expiry, and a second check must confirm it. */
  #isDoubtful = false;
  /**
   * The time at which the child exited, or null if it has not. Its descendants may still be
   * running.
   */
  #endedAtMs: number | null = null;
  #hasTold = false;
  #timer: TimerHandle = null;

  constructor(host: HostProcess, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
    this.#line = host.partnerLine();
    // After the child has exited, a termination signal applies to its remaining descendants. Before
    // that, the signal must not terminate the supervisor.
    for (const name of ENDING_SIGNALS) {
      host.onSignal(name, () => this.#endedAtMs === null ? undefined : this.#signal(name));
    }
    // The supervisor must keep running when the terminal suspends its process group.
    for (const name of ["SIGTSTP", "SIGTTIN", "SIGTTOU"] as const) host.onSignal(name, () => {});
  }

  /**
   * Processes messages from the main CLI process. If that process exits, the child is told to
   * terminate.
   */
  async run(): Promise<void> {
    sendMessage(this.#line, { type: "ready" });
    for await (const message of readMessages(this.#line)) {
      if (message.type === "lease") this.#renewed(message);
      if (message.type === "start") void this.#start(message);
      if (message.type === "signal") this.#signal(message.name);
    }
    if (this.#child === null) this.#host.exitNow(0);
    this.#askToEnd();
  }

  #renewed(message: LeaseMessage): void {
    this.#lease = message;
    // Require a new confirmation before stopping the child. This message may be stale, with a newer
    // renewal queued after it.
    this.#isDoubtful = false;
    if (this.#child !== null) this.#look();
  }

  async #start({ what, command, environment }: StartMessage): Promise<void> {
    // Do not start the child if the lease is so close to expiry that it would be stopped
    // immediately.
    if (this.#leftShare() <= END_SHARE) return this.#host.exitNow(0);
    const child = startChild(this.#host, { command, environment, input: "inherit" });
    this.#child = child;
    this.#what = what;
    this.#startedAtMs = this.#host.nowMs();
    this.#reachAtMs = this.#startedAtMs + REACH_FIRST_MS;
    sendMessage(this.#line, { type: "started", group: child.id });
    this.#look();
    const code = await child.ended;
    this.#endedAtMs = this.#host.nowMs();
    sendMessage(this.#line, { type: "ended", code });
    this.#look();
  }

  #signal(name: SignalName): void {
    // If the child has already exited, a termination signal kills its remaining descendants.
    const isMeantForRest = this.#endedAtMs !== null && ENDING_SIGNALS.includes(name);
    this.#child?.signal(isMeantForRest ? "SIGKILL" : name);
  }

  /**
   * Prints an error for processes that cannot be signalled. Writes directly to stderr, because the
   * main CLI process may have exited.
   */
  #tellUnstopped(): void {
    const found = this.#child?.outOfReach().filter(({ pid }) => !this.#unstopped.has(pid)) ?? [];
    if (found.length === 0) return;
    found.forEach(({ pid }) => this.#unstopped.add(pid));
    const lines = [
      `error: cannot stop ${describe(found)}, which runs as another user`,
      `  why:  ${this.#what} was lost, so the process may run at the same time as the next holder`,
      `  fix:  if the process is still running, stop it now: sudo kill ${
        found.map(({ pid }) => pid).join(" ")
      }`,
      "        next time, run sudo raft … -- CMD instead of raft … -- sudo CMD",
    ];
    this.#host.standardError.write(`${lines.join("\n")}\n`).catch(() => {});
  }

  /**
   * Scans for processes that run as another user and therefore cannot be stopped, so that the user
   * is warned before the lease is lost. The scan is expensive, so its interval doubles each time.
   */
  #lookAtReach(): void {
    const nowMs = this.#host.nowMs();
    if (nowMs < this.#reachAtMs) return;
    this.#reachAtMs = nowMs + Math.min(nowMs - this.#startedAtMs, REACH_MS_MAX);
    if (this.#isAsked) {
      // A script may start many such processes in sequence. Stop after reporting the first few.
      this.#reachAtMs = this.#unstopped.size < 3 ? nowMs + REACH_FIRST_MS : Infinity;
      return this.#tellUnstopped();
    }
    const found = this.#child!.outOfReach();
    if (found.length === 0) return;
    this.#reachAtMs = Infinity;
    sendMessage(this.#line, { type: "outOfReach", who: describe(found) });
  }

  #askToEnd(): void {
    if (this.#isAsked) return;
    this.#isAsked = true;
    sendMessage(this.#line, { type: "cutShort" });
    // Scan before sending SIGTERM. Some descendants can be found only through their parent, so they
    // cannot be found after it exits.
    this.#reachAtMs = 0;
    this.#lookAtReach();
    this.#child?.signal("SIGTERM");
    // A suspended process handles SIGTERM only after it is resumed.
    this.#child?.signal("SIGCONT");
  }

  /** Returns a lower bound on the remaining lease time, as a fraction of the TTL. */
  #leftShare(): number {
    return (this.#lease.endsAtMs - this.#host.uptimeMs()) / this.#lease.ttlMs;
  }

  /**
   * The periodic check. Stops the child if the lease is about to expire, and exits the supervisor
   * after the child and all its descendants have exited.
   */
  #look(): void {
    const leftShare = this.#leftShare();
    let pauseMs = Math.min(LOOK_MS_MAX, this.#lease.ttlMs * LOOK_SHARE);
    // If this process was paused, renewal messages may still be unread. Check a second time before
    // stopping the child.
    const isSure = leftShare > END_SHARE || this.#isAsked || this.#isDoubtful;
    this.#isDoubtful = !isSure;
    if (!isSure) pauseMs = NEWS_MS;
    else if (leftShare <= END_SHARE) this.#askToEnd();
    if (isSure && leftShare <= KILL_SHARE) this.#child?.signal("SIGKILL");
    this.#lookAtReach();

    if (this.#endedAtMs !== null) {
      if (this.#child?.isAlive() !== true) return this.#host.exitNow(0);
      const sinceMs = this.#host.nowMs() - this.#endedAtMs;
      if (sinceMs >= LEFTOVERS_MS && !this.#hasTold) {
        this.#hasTold = true;
        sendMessage(this.#line, { type: "leftovers" });
      }
      pauseMs = Math.min(pauseMs, 1 + sinceMs / 4);
    }
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = this.#clock.setTimer(() => this.#look(), pauseMs);
  }
}

/**
 * Runs the supervisor process. It starts the command that the main CLI process sends, and exits
 * after the command and all its descendants have exited.
 */
export async function runGuardPartner(
  host: HostProcess,
  clock: Clock = new SystemClock(),
): Promise<void> {
  await new GuardPartner(host, clock).run();
}
