/**
 * The partner of a guard: runs a program, and ends it in time. See guarded_child.ts.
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

/** The shares of a lease's time that are left when a program is asked to end, and is killed. */
const END_SHARE = 1 / 3;
const KILL_SHARE = 1 / 10;

/** How often the time is looked at: as a share of the lease's, and at least, in milliseconds. */
const LOOK_SHARE = 1 / 50;
const LOOK_MS_MAX = 250;

/** How long news that has arrived may take to be read, in milliseconds. */
const NEWS_MS = 5;

/** How long what a program has started may take to end with it, in milliseconds. */
const LEFTOVERS_MS = 1_000;

/** When it is first looked who runs as another user, and how seldom later, in milliseconds. */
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
  /** When to look next who runs as another user. */
  #reachAtMs = Infinity;
  /** Those of whom it was said that they cannot be stopped. */
  readonly #unstopped = new Set<number>();
  #isAsked = false;
  /** Whether the lease seemed to end at the last look. */
  #isDoubtful = false;
  /** When the program itself ended. */
  #endedAtMs: number | null = null;
  #hasTold = false;
  #timer: TimerHandle = null;

  constructor(host: HostProcess, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
    this.#line = host.partnerLine();
    // Who ends what has ended means what it left behind.
    for (const name of ENDING_SIGNALS) {
      host.onSignal(name, () => this.#endedAtMs === null ? undefined : this.#signal(name));
    }
    // Where a terminal stops all that belong to it, this one must go on.
    for (const name of ["SIGTSTP", "SIGTTIN", "SIGTTOU"] as const) host.onSignal(name, () => {});
  }

  /** Listens to the guard; once that is gone, the program is asked to end. */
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
    // It may be over; or this is old news, and there is more behind it.
    this.#isDoubtful = false;
    if (this.#child !== null) this.#look();
  }

  async #start({ what, command, environment }: StartMessage): Promise<void> {
    // It would have to end at once.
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
    // Who wants to end a program that has ended means what it left behind.
    const isMeantForRest = this.#endedAtMs !== null && ENDING_SIGNALS.includes(name);
    this.#child?.signal(isMeantForRest ? "SIGKILL" : name);
  }

  /** Says who takes no signal; by itself, as the guard may be gone. */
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

  /** Warns of who could not be stopped while that does no harm; to look takes time, so seldom. */
  #lookAtReach(): void {
    const nowMs = this.#host.nowMs();
    if (nowMs < this.#reachAtMs) return;
    this.#reachAtMs = nowMs + Math.min(nowMs - this.#startedAtMs, REACH_MS_MAX);
    if (this.#isAsked) {
      // A script starts one after the other: the first few say it all.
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
    // First: who is known by its parent is not any more once that has ended.
    this.#reachAtMs = 0;
    this.#lookAtReach();
    this.#child?.signal("SIGTERM");
    // One that was stopped hears it only when it goes on.
    this.#child?.signal("SIGCONT");
  }

  /** The share of the lease's time that is left at least. */
  #leftShare(): number {
    return (this.#lease.endsAtMs - this.#host.uptimeMs()) / this.#lease.ttlMs;
  }

  /** Ends what must not go on, and this process once nobody works any more. */
  #look(): void {
    const leftShare = this.#leftShare();
    let pauseMs = Math.min(LOOK_MS_MAX, this.#lease.ttlMs * LOOK_SHARE);
    // Where this process stood still, news of renewals may wait to be read.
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

/** Runs the program that the guard names, until nobody of it works any more. */
export async function runGuardPartner(
  host: HostProcess,
  clock: Clock = new SystemClock(),
): Promise<void> {
  await new GuardPartner(host, clock).run();
}
