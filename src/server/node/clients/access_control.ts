/**
 * Authorizes the client requests of a node.
 *
 * A query is checked just before it runs, against the rules in effect at that moment. A command is
 * checked by the leader before it is appended to the log. A forwarded request is checked against
 * the original caller, whose name is trusted only if the connection has a node certificate.
 *
 * Operators may do everything, and have no `ClientAuthorizer`.
 *
 * @module
 */
import type { Authorizer } from "../../../core/driver/requests/requests.ts";
import {
  allowFix,
  NODES_WITHOUT_TLS_FIX,
  SHOW_CERTIFICATE_FIX,
} from "../../../base/security_advice.ts";
import { DeniedError, type RaftError, SessionExpiredError } from "../../../base/errors.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import type { Clock, PeerCertificate } from "../../../base/runtime/runtime.ts";
import {
  isSessionCommand,
  readSessionCommandId,
} from "../../../core/state_machine/exactly_once/command_id.ts";
import { ownerOf, withOwner } from "../../../core/state_machine/exactly_once/session_owner.ts";
import type {
  MachineAccess,
  MachineAuthorizer,
  Missing,
} from "../../../core/state_machine/machine_access.ts";
import type { Address, Index, MemberChange, NodeId } from "../../../base/types.ts";
import type { Caller, Hello } from "../../../core/wire/messages/hello.ts";
import { callerOf, isOfJoiner, isOfNode } from "./caller.ts";

const NO_SESSION = "This client has no such session: it has expired, or another client opened it";

/** Minimum interval between warnings for the same kind of denial. */
const LOG_AGAIN_MS = 60_000;
/** A kind of denial is a combination of client, role and missing permission. */
const KINDS_MAX = 1000;

interface AccessControlOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Null if the state machine does not support access rules. */
  readonly machine: MachineAccess | null;
  /** True if clients can present certificates. */
  readonly hasTls: boolean;
  readonly sessionOwner: (session: Index) => number | null;
  readonly members: () => readonly { readonly id: NodeId; readonly address: Address }[];
}

export class AccessControl {
  readonly #options: AccessControlOptions;
  /** Per kind of denial: the time of the last warning, and the count since then. */
  readonly #denials = new Map<string, { atMs: number; count: number }>();
  #deniedCount = 0;

  constructor(options: AccessControlOptions) {
    this.#options = options;
  }

  get deniedCount(): number {
    return this.#deniedCount;
  }

  /**
   * Returns null for an anonymous client. A node counts as an operator, unless it forwards requests
   * for the caller in its handshake.
   */
  callerOf(
    certificate: PeerCertificate | null | undefined,
    hello: Pick<Hello, "forwarding" | "caller">,
  ): Caller | null {
    if (!isOfNode(certificate, this.#options.members())) return callerOf(certificate);
    if (hello.forwarding === "done") return hello.caller ?? null;
    return { name: certificate.commonName, role: "operator" };
  }

  isOfNode(certificate: PeerCertificate): boolean {
    return isOfNode(certificate, this.#options.members());
  }

  /** Returns null for an operator, who may do everything. */
  authorizerOf(
    caller: Caller | null,
    certificate?: PeerCertificate | null,
  ): ClientAuthorizer | null {
    if (caller?.role === "operator") return null;
    const { machine, members, sessionOwner } = this.#options;
    return new ClientAuthorizer(caller, machine, {
      deny: (missing) => this.#deny(caller, missing),
      isJoining: (change) => isOfJoiner(certificate, change, members()),
      sessionOwner,
    });
  }

  /** A false result is not counted or logged as a denial. */
  mayReadEverything(certificate: PeerCertificate): boolean {
    const caller = this.callerOf(certificate, { forwarding: "none" });
    if (caller?.role === "operator") return true;
    return (this.#options.machine?.judgeOf(caller).readEverything() ?? null) === null;
  }

  #deny(caller: Caller | null, missing: Missing): DeniedError {
    this.#deniedCount += 1;
    const { clock, logger } = this.#options;
    const fields = { client: caller?.name ?? "", role: caller?.role ?? "", lacks: missing.may };
    logger.debug("Denied a request", { event: "access_denied", ...fields, what: missing.what });
    const kind = Object.values(fields).join("\n");
    const nowMs = clock.nowMs();
    if (this.#denials.size >= KINDS_MAX) this.#denials.clear();
    const denial = this.#denials.get(kind) ?? { atMs: -Infinity, count: 0 };
    this.#denials.set(kind, denial);
    denial.count += 1;
    if (nowMs - denial.atMs >= LOG_AGAIN_MS) {
      logger.warn("Denied requests from a client", {
        event: "access_denied",
        ...fields,
        count: denial.count,
      });
      Object.assign(denial, { atMs: nowMs, count: 0 });
    }
    return deniedError(caller, missing, this.#options.hasTls);
  }
}

interface AuthorizerHooks {
  /** Returns the hash of the owner's name, or null if the session does not exist. */
  readonly sessionOwner: (session: Index) => number | null;
  /** Counts and logs a denial, and returns the error for the client. */
  readonly deny: (missing: Missing) => DeniedError;
  /** True if the membership change is a node's request to add itself. */
  readonly isJoining: (change: MemberChange) => boolean;
}

export class ClientAuthorizer implements Authorizer {
  readonly #caller: Caller | null;
  readonly #machine: MachineAccess | null;
  readonly #checker: MachineAuthorizer;
  readonly #hooks: AuthorizerHooks;

  constructor(caller: Caller | null, machine: MachineAccess | null, hooks: AuthorizerHooks) {
    this.#caller = caller;
    this.#machine = machine;
    this.#checker = machine?.judgeOf(caller) ?? roleChecker(caller);
    this.#hooks = hooks;
  }

  /** True if access rules may apply to this client. */
  get isByRules(): boolean {
    // With a certificate, assume so, because the first rule may not be applied yet.
    return this.#machine !== null && (this.#caller !== null || this.#machine.hasRules);
  }

  ownId(id: Uint8Array): Uint8Array {
    return this.#caller === null ? id : withOwner(id, this.#caller.name);
  }

  commandError(id: Uint8Array, command: Uint8Array): RaftError | null {
    if (this.#isUnrestricted && !(this.#machine?.isAboutRules(command) ?? false)) return null;
    if (!this.#ownsSession(id)) return new SessionExpiredError(NO_SESSION, "unknown");
    return this.#errorOf(
      isOfSession(id) ? this.#checker.writeAnything() : this.#checker.command(command),
    );
  }

  replayError(result: Uint8Array): DeniedError | null {
    return this.#isUnrestricted ? null : this.#errorOf(this.#checker.replay(result));
  }

  queryError(query: Uint8Array): DeniedError | null {
    return this.#isUnrestricted ? null : this.#errorOf(this.#checker.query(query));
  }

  watchError(watch: Uint8Array): DeniedError | null {
    return this.#isUnrestricted ? null : this.#errorOf(this.#checker.watch(watch));
  }

  snapshotError(): DeniedError | null {
    return this.#isUnrestricted ? null : this.#errorOf(this.#checker.readEverything());
  }

  /** A node may always request to add itself. */
  membershipError(changes: readonly MemberChange[]): DeniedError | null {
    const isJoining = changes.length > 0 && changes.every(this.#hooks.isJoining);
    return isJoining ? null : this.operatorError("the membership");
  }

  operatorError(what: string): DeniedError | null {
    return this.#isUnrestricted ? null : this.#errorOf({ may: "operate", what });
  }

  get #isUnrestricted(): boolean {
    return (this.#caller?.role ?? null) === null && !(this.#machine?.hasRules ?? false);
  }

  /** Without this check, a client could read or corrupt another client's cached results. */
  #ownsSession(id: Uint8Array): boolean {
    const session = isSessionCommand(id) ? readSessionCommandId(id)?.session ?? 0 : 0;
    if (session === 0 || this.#caller === null) return true;
    return this.#hooks.sessionOwner(session) === ownerOf(this.#caller.name);
  }

  #errorOf(missing: Missing | null): DeniedError | null {
    return missing === null ? null : this.#hooks.deny(missing);
  }
}

/** For state machines that do not support access rules. */
function roleChecker(caller: Caller | null): MachineAuthorizer {
  const write = (): Missing | null =>
    caller?.role === "reader" ? { may: "write", what: "anything" } : null;
  const read = (): null => null;
  return {
    command: write,
    writeAnything: write,
    replay: read,
    query: read,
    watch: read,
    readEverything: read,
  };
}

/** True if the command opens, renews or closes a session. */
function isOfSession(id: Uint8Array): boolean {
  if (!isSessionCommand(id)) return false;
  const numbers = readSessionCommandId(id);
  return numbers !== null && (numbers.session === 0 || numbers.sequence === 0);
}

function deniedError(caller: Caller | null, { may, what }: Missing, hasTls: boolean): DeniedError {
  const verb = may === "operate" ? "manage" : may;
  if (caller === null) {
    return new DeniedError(`Cannot ${verb} ${what} without a certificate`, {
      fix: hasTls ? [SHOW_CERTIFICATE_FIX] : [NODES_WITHOUT_TLS_FIX, SHOW_CERTIFICATE_FIX],
    });
  }
  const { name, role } = caller;
  const who = `"${name}"${role === null ? "" : ` (role ${role})`}`;
  if (may === "operate") {
    const message = `Only operators may ${verb} ${what}: the certificate belongs to ${who}`;
    return new DeniedError(message, { fix: ["use a certificate with the role operator"] });
  }
  if (may === "write" && role === "reader") {
    return new DeniedError(`Cannot write ${what}: the certificate belongs to ${who}`, {
      fix: ["use a certificate with the role writer, or without a role"],
    });
  }
  return new DeniedError(`Cannot ${may} ${what}: no access rule allows this for ${who}`, {
    fix: [allowFix({ name, may })],
  });
}
