/**
 * Runs a command that must not outlive a lease, as `raft lock -- CMD` does.
 *
 * The main CLI process renews the lease, and a separate supervisor process runs the command. After
 * each renewal, the main process sends the earliest time at which the lease can expire. If no
 * renewal arrives in time, the supervisor stops the command and all its descendants.
 *
 * The command is therefore stopped if the cluster is unreachable or the main process is paused. If
 * the main process is killed, the supervisor sees their connection close and also stops the
 * command.
 *
 * @module
 */
import type { HostProcess, SignalName } from "../../base/runtime/process.ts";
import { signalExitCode } from "../terminal.ts";
import { EXIT_SIGNALS, forwardSignals } from "./child.ts";
import type { StandbySupervisor } from "./standby_supervisor.ts";
import { readMessages, sendMessage, SUPERVISOR_FLAG } from "./supervisor_messages.ts";

/** The longest lease time that {@linkcode GuardedChild.stop} reports to the supervisor. */
const STOP_TTL_MS_MAX = 10_000;

export interface LeaseTime {
  readonly ttlMs: number;
  /** A lower bound on the remaining lifetime, at the moment this property is read. */
  readonly remainingMs: number;
}

export interface GuardedChildOptions {
  readonly command: readonly string[];
  /** Variables to add to the inherited environment. */
  readonly environment: Readonly<Record<string, string>>;
  readonly standby?: StandbySupervisor | undefined;
  readonly lease: LeaseTime;
  /** The name of the resource that the lease protects, for messages, such as `lock "backup"`. */
  readonly resourceLabel: string;
  /** Called once if a process of the command runs as another user and cannot be signalled. */
  readonly onUnstoppable: (who: string) => void;
  /** Called if the command has exited but some of its descendants are still running. */
  readonly onDescendantsLeft: () => void;
}

export interface GuardedChild {
  /**
   * Resolves with the exit code after the command and all its descendants in the same session have
   * exited. Resolves with null if the supervisor was killed, which also kills the command.
   */
  readonly ended: Promise<number | null>;
  /** True if the supervisor stopped the command because no renewal reached it in time. */
  readonly wasStoppedOnExpiry: boolean;
  reportRenewal(lease: LeaseTime): void;
  /** Sends SIGTERM to the command now and SIGKILL within 2.4 seconds. */
  stop(): void;
  /** Kills the command immediately, for use when another holder may already be running. */
  kill(): void;
}

/**
 * Starts a command under a supervisor process, which stops it before the lease expires. The command
 * inherits standard input.
 */
export function startGuardedChild(host: HostProcess, options: GuardedChildOptions): GuardedChild {
  const { command, environment, lease, resourceLabel: what, onUnstoppable, onDescendantsLeft } =
    options;
  const supervisor = options.standby?.take() ?? host.startHelper([SUPERVISOR_FLAG]);
  const { pipe } = supervisor;
  const reportRenewal = (lease: LeaseTime): void => {
    // Read the clock before `remainingMs`. A pause between the two reads then makes the deadline
    // too early, which is safe.
    const nowMs = host.uptimeMs();
    sendMessage(pipe, { type: "lease", ttlMs: lease.ttlMs, endsAtMs: nowMs + lease.remainingMs });
  };
  let isStarted = false;
  let wasStoppedOnExpiry = false;
  let stoppedBy: SignalName | null = null;
  const signal = (name: SignalName): void => {
    if (isStarted) sendMessage(pipe, { type: "signal", name });
  };
  const releases = EXIT_SIGNALS.map((name) =>
    host.onSignal(name, () => {
      if (!isStarted) stoppedBy ??= name;
    })
  );
  releases.push(forwardSignals(host, signal, host.isAtTerminal));

  const run = async (): Promise<number | null> => {
    let group = "";
    let code: number | null = null;
    let isFinished = false;
    for await (const message of readMessages(pipe)) {
      if (message.type === "ready") {
        if (stoppedBy !== null) break;
        isStarted = true;
        reportRenewal(lease);
        sendMessage(pipe, { type: "start", what, command, environment });
      }
      if (message.type === "started") group = message.group;
      if (message.type === "ended") code = message.code;
      if (message.type === "cutShort") wasStoppedOnExpiry = true;
      if (message.type === "outOfReach") onUnstoppable(message.who);
      if (message.type === "leftovers") onDescendantsLeft();
      isFinished = message.type === "finished";
      if (isFinished) break;
    }
    pipe.close();
    if (!isFinished) {
      await supervisor.ended;
      // The command or its descendants may be running unsupervised.
      host.killGroup(group);
    }
    releases.forEach((release) => release());
    if (isFinished) return code;
    return stoppedBy === null ? null : signalExitCode(stoppedBy);
  };
  return {
    ended: run(),
    get wasStoppedOnExpiry(): boolean {
      return wasStoppedOnExpiry;
    },
    reportRenewal,
    stop(): void {
      if (!isStarted) return pipe.close();
      const ttlMs = Math.min(lease.ttlMs, STOP_TTL_MS_MAX);
      reportRenewal({ ttlMs, remainingMs: Math.min(lease.remainingMs, ttlMs / 3) });
    },
    kill: () => isStarted ? reportRenewal({ ttlMs: lease.ttlMs, remainingMs: 0 }) : pipe.close(),
  };
}
