/**
 * Authorizes the client requests of a node. It collects the facts for access_decision.ts, and turns
 * a denial into an error and a log line.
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
  grantAccessFix,
  grantAllDataFix,
  grantSqlFix,
  NODES_WITHOUT_TLS_FIX,
  SHOW_CERTIFICATE_FIX,
} from "../../../base/advice/security_advice.ts";
import {
  DeniedError,
  NoQuorumError,
  OverloadedError,
  type RaftError,
  SessionExpiredError,
} from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Clock, PeerCertificate } from "../../../base/runtime/runtime.ts";
import {
  isSessionCommand,
  isSessionControl,
  readSessionCommandId,
} from "../../../wire/messages/command_id.ts";
import { ownerIdFor, withOwner } from "../../../core/state_machine/exactly_once/session_owner.ts";
import type {
  MachineAccess,
  MachineAuthorizer,
  Missing,
} from "../../../core/state_machine/machine_access.ts";
import type { Address, Index, MemberChange, NodeId } from "../../../base/types.ts";
import type { Caller, Hello, Role } from "../../../wire/messages/hello.ts";
import { decodeLiveMessage } from "../../../wire/messages/live_query_messages.ts";
import type { Rank } from "../port/connection_rank.ts";
import {
  type AccessFacts,
  decideAccess,
  decideCall,
  type RequestKind,
  type RulesState,
} from "./access_decision.ts";
import { type AuditedClient, AuditLog, clientFields } from "./audit_log.ts";
import { callerOf, isIssuedToNode, isNodeCertificate, isOwnJoinRequest } from "./caller.ts";
import type { ActiveRules } from "./active_rules.ts";

const NO_BYTES = new Uint8Array(0);

/** The requests that a client repeats on another node after a temporary error. */
const RETRIED: readonly RequestKind[] = [
  "changeMembership",
  "transferLeadership",
  "openSnapshot",
  "call",
];

const RULES_UNKNOWN = "Cannot check the permission: this node does not know the access rules";

const DATABASE = "the SQL database";
const ALL_DATA = "a snapshot of the tables and keys";

const OPERATOR_FIX = "use a certificate with the role operator";
const RULES_UNKNOWN_FIX = `retry after the node has caught up, or ${OPERATOR_FIX}`;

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
  readonly rules: Pick<ActiveRules, "state" | "access">;
  /** True if clients can present certificates. */
  readonly hasTls: boolean;
  /** Most SQL clusters have no rules, so unknown rules are a temporary error for any request. */
  readonly hasDatabase?: boolean;
  /** Returns the hash of the owner's name, or null if the session does not exist. */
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
   * Returns null for an anonymous client. A member counts as an operator, unless it forwards
   * requests for the caller in its handshake.
   */
  callerOf(
    certificate: PeerCertificate | null | undefined,
    hello: Pick<Hello, "forwarding" | "caller">,
  ): Caller | null {
    if (!isNodeCertificate(certificate, this.#options.members())) return callerOf(certificate);
    if (hello.forwarding === "done") return hello.caller ?? null;
    return { name: certificate.commonName, role: "operator" };
  }

  isNodeCertificate(certificate: PeerCertificate | null | undefined): boolean {
    return isNodeCertificate(certificate, this.#options.members());
  }

  /** Returns null for an operator, who may do everything. */
  authorizerOf(
    client: AuditedClient,
    certificate?: PeerCertificate | null,
  ): ClientAuthorizer | null {
    const { caller } = client;
    if (caller?.role === "operator") return null;
    return new ClientAuthorizer(caller, this.#options, {
      deny: (missing) => this.deny(client, missing),
      isOwnJoin: (change) => isOwnJoinRequest(certificate, change, this.#options.members()),
    });
  }

  /**
   * Returns the most that a call may do. Whichever node runs the call must use this method just
   * before, with the original caller.
   *
   * @throws {DeniedError} If the rules grant no SQL to the client.
   * @throws {OverloadedError} If this node does not know the rules. The client then retries.
   */
  authorizeCall(client: AuditedClient): Missing["may"] {
    const may = decideCall(new CallerFacts(client.caller, this.#options));
    if (may === "unknown") throw new OverloadedError(RULES_UNKNOWN);
    if (may === "nothing") throw this.deny(client, { may: "read", what: DATABASE });
    return may;
  }

  auditLogOf(client: AuditedClient): AuditLog {
    return new AuditLog(this.#options.logger, this.#options.machine, client);
  }

  /** Returns the highest connection rank that a certificate supports. */
  maxRankFor(certificate: PeerCertificate): Rank {
    const caller = this.callerOf(certificate, { forwarding: "none" });
    // A joining node is not a member yet, so its certificate cannot be matched to an address.
    const mayBeJoining = certificate.isForServers && caller?.role === null;
    if (isIssuedToNode(certificate) || mayBeJoining) return "peer";
    const facts = new CallerFacts(caller, this.#options);
    return decideAccess("transferLeadership", facts, NO_BYTES) === null ? "operator" : "client";
  }

  deny(client: AuditedClient, missing: Missing): DeniedError {
    this.#deniedCount += 1;
    const { clock, logger } = this.#options;
    const { caller } = client;
    const fields = { ...clientFields(client), lacks: missing.may };
    logger.debug("Denied a request", { event: "access_denied", ...fields, what: missing.what });
    const kind = [caller?.name, caller?.role, missing.may].join("\n");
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
    return deniedError(caller, missing, this.#options);
  }
}

class CallerFacts implements AccessFacts {
  readonly role: Role | null;
  readonly machine: MachineAuthorizer | null;
  readonly #rules: AccessControlOptions["rules"];

  constructor(caller: Caller | null, { machine, rules }: AccessControlOptions) {
    this.role = caller === null ? null : caller.role ?? "writer";
    this.machine = machine?.judgeOf(caller, () => rules.access) ?? null;
    this.#rules = rules;
  }

  get rules(): RulesState {
    return this.#rules.state;
  }
}

interface AuthorizerHooks {
  /** Counts and logs a denial, and returns the error for the client. */
  readonly deny: (missing: Missing) => DeniedError;
  /** True if the membership change is a node's request to add itself. */
  readonly isOwnJoin: (change: MemberChange) => boolean;
}

export class ClientAuthorizer implements Authorizer {
  readonly #caller: Caller | null;
  readonly #options: AccessControlOptions;
  readonly #facts: AccessFacts;
  readonly #hooks: AuthorizerHooks;

  constructor(caller: Caller | null, options: AccessControlOptions, hooks: AuthorizerHooks) {
    this.#caller = caller;
    this.#options = options;
    this.#facts = new CallerFacts(caller, options);
    this.#hooks = hooks;
  }

  /** True if access rules may apply to this client. */
  get isByRules(): boolean {
    // With a certificate, assume so, because the first rule may not be applied yet.
    return (this.#options.machine !== null && this.#caller !== null) ||
      this.#facts.rules !== "none";
  }

  ownId(id: Uint8Array): Uint8Array {
    return this.#caller === null ? id : withOwner(id, this.#caller.name);
  }

  /** Returns null if the request is allowed. */
  accessError(kind: RequestKind, bytes: Uint8Array = NO_BYTES): RaftError | null {
    const facts = this.#facts;
    const missing = decideAccess(kind, facts, bytes);
    if (missing === null) return null;
    const isRetried = this.#options.hasDatabase ? kind !== "replay" : RETRIED.includes(kind);
    // A denial is final, but a node that knows the rules may allow the request.
    const mayRetry = facts.rules === "unknown" && isRetried &&
      decideAccess(kind, { role: facts.role, rules: "none", machine: null }, bytes) === null;
    const what = this.#options.hasDatabase && kind === "openSnapshot" ? ALL_DATA : missing.what;
    if (!mayRetry) return this.#hooks.deny({ ...missing, what });
    // The node that runs a call checks it again, so this node can forward it.
    return kind === "call" ? null : new NoQuorumError(RULES_UNKNOWN, { fix: [RULES_UNKNOWN_FIX] });
  }

  commandError(id: Uint8Array, command: Uint8Array): RaftError | null {
    const isAboutRules = !isSessionControl(id) && this.#options.machine?.isAboutRules(command);
    if (isAboutRules) return this.accessError("setRules");
    if (this.#facts.role === null && this.#facts.rules === "none") return null;
    if (!this.#ownsSession(id)) return new SessionExpiredError(NO_SESSION, "unknown");
    return this.accessError(isSessionControl(id) ? "session" : "propose", command);
  }

  replayError(result: Uint8Array): RaftError | null {
    return this.accessError("replay", result);
  }

  queryError(query: Uint8Array): RaftError | null {
    return this.accessError("query", query);
  }

  watchError(watch: Uint8Array): RaftError | null {
    const isLiveSql = this.#options.hasDatabase && decodeLiveMessage(watch) !== null;
    if (!isLiveSql) return this.accessError("watch", watch);
    const may = decideCall(this.#facts);
    if (may === "unknown") return new NoQuorumError(RULES_UNKNOWN, { fix: [RULES_UNKNOWN_FIX] });
    return may === "nothing" ? this.#hooks.deny({ may: "read", what: DATABASE }) : null;
  }

  /** A node may always request to add itself. */
  membershipError(changes: readonly MemberChange[]): RaftError | null {
    const isJoining = changes.length > 0 && changes.every(this.#hooks.isOwnJoin);
    return isJoining ? null : this.accessError("changeMembership");
  }

  /** Without this check, a client could read or corrupt another client's cached results. */
  #ownsSession(id: Uint8Array): boolean {
    const session = isSessionCommand(id) ? readSessionCommandId(id)?.session ?? 0 : 0;
    if (session === 0 || this.#caller === null) return true;
    return this.#options.sessionOwner(session) === ownerIdFor(this.#caller.name);
  }
}

function deniedError(
  caller: Caller | null,
  { may, what }: Missing,
  { hasTls, rules }: AccessControlOptions,
): DeniedError {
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
    return new DeniedError(message, { fix: [OPERATOR_FIX] });
  }
  if (may === "write" && role === "reader") {
    return new DeniedError(`Cannot write ${what}: the certificate belongs to ${who}`, {
      fix: ["use a certificate with the role writer"],
    });
  }
  if (rules.state === "exist" || rules.state === "unknown") {
    const message = `Cannot ${may} ${what} as ${who}: this node has no copy of the access rules`;
    return new DeniedError(message, { fix: [`use another server, or ${OPERATOR_FIX}`] });
  }
  const keysFix = what === ALL_DATA ? grantAllDataFix(name) : grantAccessFix({ name, may });
  return new DeniedError(`Cannot ${may} ${what}: no access rule allows this for ${who}`, {
    fix: [what === DATABASE ? grantSqlFix(name) : keysFix],
  });
}
