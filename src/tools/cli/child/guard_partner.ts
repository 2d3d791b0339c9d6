/**
 * The supervisor process, which starts a command and stops it before its lease expires. The main
 * CLI process renews the lease. See guarded_child.ts.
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

/** The child gets SIGTERM and SIGKILL when these fractions of the lease's TTL remain. */
const END_SHARE = 1 / 3;
const KILL_SHARE = 1 / 10;

/** The interval between lease checks, as a fraction of the TTL. */
const LOOK_SHARE = 1 / 50;
const LOOK_MS_MAX = 250;

/** The wait for unread renewal messages before the lease is treated as expiring. */
const NEWS_MS = 5;

/** Descendants that outlive the child by this time are reported. */
const LEFTOVERS_MS = 1_000;

/** The intervals between scans for child processes that run as another user. */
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
  #reachAtMs = Infinity;
  readonly #unstopped = new Set<number>();
  #isAsked = false;
  /** True if the last check found the lease close to expiry, and a second check must confirm it. */
  #isDoubtful = false;
  /** When the child exited. Its descendants may still be running. */
  #endedAtMs: number | null = null;
  #hasTold = false;
  #timer: TimerHandle = null;

  constructor(host: HostProcess, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
    this.#line = host.partnerLine();
    // A termination signal must not terminate the supervisor. After the child has exited, the
    // signal applies to its remaining descendants.
    for (const name of ENDING_SIGNALS) {
      host.onSignal(name, () => this.#endedAtMs === null ? undefined : this.#signal(name));
    }
    // The supervisor must keep running when the terminal suspends its process group.
    for (const name of ["SIGTSTP", "SIGTTIN", "SIGTTOU"] as const) host.onSignal(name, () => {});
  }

  /** Processes messages from the main CLI process, and stops the child if that process exits. */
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
    // This message may be stale, with a newer renewal queued after it, so confirm again.
    this.#isDoubtful = false;
    if (this.#child !== null) this.#look();
  }

  async #start({ what, command, environment }: StartMessage): Promise<void> {
    // The child would be stopped immediately.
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
    const isMeantForRest = this.#endedAtMs !== null && ENDING_SIGNALS.includes(name);
    this.#child?.signal(isMeantForRest ? "SIGKILL" : name);
  }

  /** Writes directly to stderr, because the main CLI process may have exited. */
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
   * Warns of processes that run as another user, and so cannot be stopped, before the lease is
   * lost. The scan is expensive, so its interval doubles each time.
   */
  #lookAtReach(): void {
    const nowMs = this.#host.nowMs();
    if (nowMs < this.#reachAtMs) return;
    this.#reachAtMs = nowMs + Math.min(nowMs - this.#startedAtMs, REACH_MS_MAX);
    if (this.#isAsked) {
      // A script may start many such processes in sequence. Report only the first few.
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
    // Scan before sending SIGTERM, because some descendants can be found only through their parent.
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

  /** Stops the child if the lease is about to expire. Exits after all descendants have exited. */
  #look(): void {
    const leftShare = this.#leftShare();
    let pauseMs = Math.min(LOOK_MS_MAX, this.#lease.ttlMs * LOOK_SHARE);
    // Check twice, because renewal messages may still be unread if this process was paused.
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

export async function runGuardPartner(
  host: HostProcess,
  clock: Clock = new SystemClock(),
): Promise<void> {
  await new GuardPartner(host, clock).run();
}
