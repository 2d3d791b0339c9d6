/**
 * Access control at a node. Clients are judged where their request is carried out: a query right
 * before it is answered, so by the rules that hold then, and a command by the leader before it gets
 * into the log. Requests that another node hands on are those of whoever asked there, as that node
 * says; it is believed where it has shown the certificate of a node.
 *
 * Who may do everything has no judge. Everybody else has one that looks whether there are rules,
 * and at nothing more where there are none and the certificate names no role.
 *
 * @module
 */
import type { RequestJudge } from "../../../core/driver/requests/requests.ts";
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
  MachineJudge,
  Missing,
} from "../../../core/state_machine/machine_access.ts";
import type { Address, Index, MemberChange, NodeId } from "../../../base/types.ts";
import type { Caller, Hello } from "../../../core/wire/messages/hello.ts";
import { callerOf, isOfJoiner, isOfNode } from "./caller.ts";

const NO_SESSION = "This client has no such session: it has expired, or another client opened it";

/** Refusals of one kind are logged so often, in milliseconds, with how many there were. */
const LOG_AGAIN_MS = 60_000;
/** The most kinds that are told apart. */
const KINDS_MAX = 1000;

/** What it is made of. */
interface AccessControlOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The rules of the state machine; null where it has none. */
  readonly machine: MachineAccess | null;
  /** Whether clients can show certificates here. */
  readonly hasTls: boolean;
  /** Whose session it is, by a digest of the name; null where there is none. */
  readonly sessionOwner: (session: Index) => number | null;
  /** The members of the cluster, as this node knows them. */
  readonly members: () => readonly { readonly id: NodeId; readonly address: Address }[];
}

export class AccessControl {
  readonly #options: AccessControlOptions;
  /** Refusals that were not logged, by who was refused what. */
  readonly #untold = new Map<string, { atMs: number; count: number }>();
  #deniedCount = 0;

  /** Creates it; nobody was refused anything. */
  constructor(options: AccessControlOptions) {
    this.#options = options;
  }

  /** How many requests were refused. */
  get deniedCount(): number {
    return this.#deniedCount;
  }

  /** Who asks on a connection: a node asks for itself, or for somebody whom it names. */
  callerOf(
    certificate: PeerCertificate | null | undefined,
    hello: Pick<Hello, "forwarding" | "caller">,
  ): Caller | null {
    if (!isOfNode(certificate, this.#options.members())) return callerOf(certificate);
    if (hello.forwarding === "done") return hello.caller ?? null;
    return { name: certificate.commonName, role: "operator" };
  }

  /** Whether it is the certificate of a node. */
  isOfNode(certificate: PeerCertificate): boolean {
    return isOfNode(certificate, this.#options.members());
  }

  /** Judges what somebody asks who shows this certificate; null for one who may do everything. */
  judgeOf(caller: Caller | null, certificate?: PeerCertificate | null): ClientJudge | null {
    if (caller?.role === "operator") return null;
    const { machine, members, sessionOwner } = this.#options;
    return new ClientJudge(caller, machine, {
      deny: (missing) => this.#deny(caller, missing),
      isJoining: (change) => isOfJoiner(certificate, change, members()),
      sessionOwner,
    });
  }

  /** Whether one who shows this certificate may read all that there is; nothing is refused. */
  mayReadEverything(certificate: PeerCertificate): boolean {
    const caller = this.callerOf(certificate, { forwarding: "none" });
    if (caller?.role === "operator") return true;
    return (this.#options.machine?.judgeOf(caller).readEverything() ?? null) === null;
  }

  #deny(caller: Caller | null, missing: Missing): DeniedError {
    this.#deniedCount += 1;
    const { clock, logger } = this.#options;
    const fields = { client: caller?.name ?? "", role: caller?.role ?? "", lacks: missing.may };
    logger.debug("Denied a request", { ...fields, what: missing.what });
    const kind = Object.values(fields).join("\n");
    const nowMs = clock.nowMs();
    if (this.#untold.size >= KINDS_MAX) this.#untold.clear();
    const untold = this.#untold.get(kind) ?? { atMs: -Infinity, count: 0 };
    this.#untold.set(kind, untold);
    untold.count += 1;
    if (nowMs - untold.atMs >= LOG_AGAIN_MS) {
      logger.warn("Denied requests from a client", { ...fields, count: untold.count });
      Object.assign(untold, { atMs: nowMs, count: 0 });
    }
    return deniedError(caller, missing, this.#options.hasTls);
  }
}

/** What a judge has others do. */
interface ClientJudgeHelp {
  /** Whose session it is, by a digest of the name; null where there is none. */
  readonly sessionOwner: (session: Index) => number | null;
  /** Counts a refusal, and puts it into words. */
  readonly deny: (missing: Missing) => DeniedError;
  /** Whether a change takes in the node that asks for it. */
  readonly isJoining: (change: MemberChange) => boolean;
}

/** Judges the requests of one who asks. */
export class ClientJudge implements RequestJudge {
  readonly #caller: Caller | null;
  readonly #machine: MachineAccess | null;
  readonly #judge: MachineJudge;
  readonly #help: ClientJudgeHelp;

  /** Creates it for one who is no operator. */
  constructor(caller: Caller | null, machine: MachineAccess | null, help: ClientJudgeHelp) {
    this.#caller = caller;
    this.#machine = machine;
    this.#judge = machine?.judgeOf(caller) ?? new RoleJudge(caller);
    this.#help = help;
  }

  /** See {@linkcode RequestJudge}, as for the next four. */
  get isByRules(): boolean {
    // Where there are certificates the first rule may be among the entries that are not applied.
    return this.#machine !== null && (this.#caller !== null || this.#machine.hasRules);
  }

  ownId(id: Uint8Array): Uint8Array {
    return this.#caller === null ? id : withOwner(id, this.#caller.name);
  }

  commandError(id: Uint8Array, command: Uint8Array): RaftError | null {
    if (this.#isFree && !(this.#machine?.isAboutRules(command) ?? false)) return null;
    if (!this.#ownsSession(id)) return new SessionExpiredError(NO_SESSION, "unknown");
    return this.#errorOf(
      isOfSession(id) ? this.#judge.writeAnything() : this.#judge.command(command),
    );
  }

  queryError(query: Uint8Array): DeniedError | null {
    return this.#isFree ? null : this.#errorOf(this.#judge.query(query));
  }

  watchError(watch: Uint8Array): DeniedError | null {
    return this.#isFree ? null : this.#errorOf(this.#judge.watch(watch));
  }

  /** Why this one may not have a snapshot; null where that is allowed. */
  snapshotError(): DeniedError | null {
    return this.#isFree ? null : this.#errorOf(this.#judge.readEverything());
  }

  /** The same for a change of the members. A node may ask to be taken in. */
  membershipError(changes: readonly MemberChange[]): DeniedError | null {
    const isJoining = changes.length > 0 && changes.every(this.#help.isJoining);
    return isJoining ? null : this.operatorError("the membership");
  }

  /** The same for what operators may do. */
  operatorError(what: string): DeniedError | null {
    return this.#isFree ? null : this.#errorOf({ may: "operate", what });
  }

  /** Neither a role nor rules forbid anything. */
  get #isFree(): boolean {
    return (this.#caller?.role ?? null) === null && !(this.#machine?.hasRules ?? false);
  }

  /** Others could take the answers of its commands, or have theirs taken for them. */
  #ownsSession(id: Uint8Array): boolean {
    const session = isSessionCommand(id) ? readSessionCommandId(id)?.session ?? 0 : 0;
    if (session === 0 || this.#caller === null) return true;
    return this.#help.sessionOwner(session) === ownerOf(this.#caller.name);
  }

  #errorOf(missing: Missing | null): DeniedError | null {
    return missing === null ? null : this.#help.deny(missing);
  }
}

/** Judges by the role alone, for state machines that know nothing of rules. */
class RoleJudge implements MachineJudge {
  readonly #isReader: boolean;

  constructor(caller: Caller | null) {
    this.#isReader = caller?.role === "reader";
  }

  command(): Missing | null {
    return this.#isReader ? { may: "write", what: "anything" } : null;
  }

  writeAnything(): Missing | null {
    return this.command();
  }

  query(): null {
    return null;
  }

  watch(): null {
    return null;
  }

  readEverything(): null {
    return null;
  }
}

/** Whether a command opens, keeps or closes a session, and never gets to the state machine. */
function isOfSession(id: Uint8Array): boolean {
  if (!isSessionCommand(id)) return false;
  const numbers = readSessionCommandId(id);
  return numbers !== null && (numbers.session === 0 || numbers.sequence === 0);
}

/** Says what is missing, and how to get it. */
function deniedError(
  caller: Caller | null,
  { may, what }: Missing,
  hasTls: boolean,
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
    return new DeniedError(
      `Only operators may ${verb} ${what}: the certificate belongs to ${who}`,
      {
        fix: ["use a certificate with the role operator"],
      },
    );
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
