/**
 * A program that must not go on without a lease.
 *
 * This process renews the lease; a partner beside it runs the program, and is told after each
 * renewal how long the lease lives at least. Where it hears of none in time it ends the program
 * with all that it has started. So it does not matter whether the cluster is out of reach or this
 * process stands still; and where this process is killed, the line between the two breaks.
 *
 * @module
 */
import type { HostProcess, SignalName } from "../../../base/runtime/process.ts";
import { signalExitCode } from "../terminal.ts";
import { ENDING_SIGNALS, forwardSignals } from "./child.ts";
import { PARTNER_WORD, readMessages, sendMessage } from "./partner_messages.ts";

/**
 * The longest lease time that {@linkcode GuardedChild.stop} reports to the partner. The partner
 * sends SIGTERM when a third of it is left, and SIGKILL when a tenth is left.
 */
const STOP_TTL_MS_MAX = 10_000;

/** A lease, which is renewed meanwhile. */
export interface LeaseTime {
  readonly ttlMs: number;
  /** How long it lives at least, whenever that is read. */
  readonly remainingMs: number;
}

/** How to start a {@linkcode GuardedChild}. */
export interface GuardedChildOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** What is added to the environment of this process. */
  readonly environment: Readonly<Record<string, string>>;
  readonly lease: LeaseTime;
  /** What hangs on the lease, such as `lock "backup"`. */
  readonly what: string;
  /** Called once where something of the program runs as another user, and takes no signal. */
  readonly onOutOfReach: (who: string) => void;
  /** Called where the program has ended and something that it started works on. */
  readonly onLeftovers: () => void;
}

/** A program that ends in time. */
export interface GuardedChild {
  /**
   * Resolves once neither the program nor anything that it started in its session works: to its
   * code as in {@linkcode Child.ended}, or null where somebody has killed the partner, and so all.
   */
  readonly ended: Promise<number | null>;
  /** Whether it had to end because the lease did, also where that was renewed too late to tell. */
  readonly isCutShort: boolean;
  /** Tells of a renewal. */
  renewed(lease: LeaseTime): void;
  /** Sends it SIGTERM now, and SIGKILL after at most 2.4 seconds, however long the lease lives. */
  stop(): void;
  /** Kills it: somebody else may be at work already. */
  kill(): void;
}

/** Starts a program behind `--`; it reads the standard input of this process. */
export function startGuardedChild(host: HostProcess, options: GuardedChildOptions): GuardedChild {
  const { command, environment, lease, what, onOutOfReach, onLeftovers } = options;
  const partner = host.startPartner([PARTNER_WORD]);
  const { line } = partner;
  const renewed = (lease: LeaseTime): void => {
    // In this order: where this process stands still in between, the time becomes shorter.
    const nowMs = host.uptimeMs();
    sendMessage(line, { type: "lease", ttlMs: lease.ttlMs, endsAtMs: nowMs + lease.remainingMs });
  };
  let isStarted = false;
  let isCutShort = false;
  let stoppedBy: SignalName | null = null;
  const signal = (name: SignalName): void => {
    if (isStarted) sendMessage(line, { type: "signal", name });
  };
  const releases = ENDING_SIGNALS.map((name) =>
    host.onSignal(name, () => {
      if (!isStarted) stoppedBy ??= name;
    })
  );
  releases.push(forwardSignals(host, signal, host.isAtTerminal));

  const run = async (): Promise<number | null> => {
    let group = "";
    let code: number | null = null;
    for await (const message of readMessages(line)) {
      if (message.type === "ready") {
        // Nothing was begun yet, and nobody wants it any more.
        if (stoppedBy !== null) break;
        isStarted = true;
        renewed(lease);
        sendMessage(line, { type: "start", what, command, environment });
      }
      if (message.type === "started") group = message.group;
      if (message.type === "ended") code = message.code;
      if (message.type === "cutShort") isCutShort = true;
      if (message.type === "outOfReach") onOutOfReach(message.who);
      if (message.type === "leftovers") onLeftovers();
    }
    line.close();
    await partner.ended;
    releases.forEach((release) => release());
    if (code !== null) return code;
    // A partner that was killed has left it to nobody.
    host.killGroup(group);
    return stoppedBy === null ? null : signalExitCode(stoppedBy);
  };
  return {
    ended: run(),
    get isCutShort(): boolean {
      return isCutShort;
    },
    renewed,
    stop(): void {
      if (!isStarted) return line.close();
      const ttlMs = Math.min(lease.ttlMs, STOP_TTL_MS_MAX);
      renewed({ ttlMs, remainingMs: Math.min(lease.remainingMs, ttlMs / 3) });
    },
    kill: () => isStarted ? renewed({ ttlMs: lease.ttlMs, remainingMs: 0 }) : line.close(),
  };
}
