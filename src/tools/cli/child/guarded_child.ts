/**
 * Runs a command that must not outlive a lease, as `raft lock -- CMD` does.
 *
 * The main CLI process (the "guard") renews the lease. A separate supervisor process (the
 * "partner") runs the command. After each renewal, the guard sends the supervisor the earliest time
 * at which the lease can expire. If no renewal arrives in time, the supervisor stops the command
 * and all its descendants.
 *
 * The command is therefore stopped both if the cluster is unreachable and if the guard is paused.
 * If the guard is killed, the supervisor sees their connection close and also stops the command.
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

/** The timing of a lease that is being kept alive. */
export interface LeaseTime {
  readonly ttlMs: number;
  /** A lower bound on the remaining lifetime of the lease, at the moment this property is read. */
  readonly remainingMs: number;
}

export interface GuardedChildOptions {
  /** The executable and its arguments. */
  readonly command: readonly string[];
  /** Variables to add to the inherited environment. */
  readonly environment: Readonly<Record<string, string>>;
  readonly lease: LeaseTime;
  /** The name of the resource that the lease protects, for messages, such as `lock "backup"`. */
  readonly what: string;
  /**
   * Called once if a process of the command runs as another user and therefore cannot be signalled.
   */
  readonly onOutOfReach: (who: string) => void;
  /** Called if the command has exited but some of its descendants are still running. */
  readonly onLeftovers: () => void;
}

/** A running command that is stopped before its lease expires. */
export interface GuardedChild {
  /**
   * Resolves after the command and all its descendants in the same session have exited. The value
   * is the command's exit code. It is null if the supervisor process was killed, in which case the
   * command is killed too.
   */
  readonly ended: Promise<number | null>;
  /**
   * True if the supervisor stopped the command because the lease was about to expire. This includes
   * a renewal that succeeded but reached the supervisor too late.
   */
  readonly isCutShort: boolean;
  /** Notifies the supervisor that the lease was renewed. */
  renewed(lease: LeaseTime): void;
  /**
   * Sends SIGTERM to the command now and SIGKILL within 2.4 seconds, regardless of the remaining
   * lease time.
   */
  stop(): void;
  /**
   * Kills the command immediately. Use this if the lease is gone, because another holder may
   * already be running.
   */
  kill(): void;
}

/**
 * Starts the command given after `--` under a supervisor process. The command inherits standard
 * input.
 */
export function startGuardedChild(host: HostProcess, options: GuardedChildOptions): GuardedChild {
  const { command, environment, lease, what, onOutOfReach, onLeftovers } = options;
  const partner = host.startPartner([PARTNER_WORD]);
  const { line } = partner;
  const renewed = (lease: LeaseTime): void => {
    // Read the clock before `remainingMs`. If this process is paused between the two reads, the
    // deadline is then too early, which is safe.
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
        // A termination signal arrived before the command was started, so do not start it.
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
    // The supervisor exited without reporting an exit code. Kill the command, because it would
    // otherwise run unsupervised.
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
