/**
 * Logs each administrative action with the name and address of the client that requested it.
 *
 * The node that the client is connected to writes the line. If that node forwards the request, the
 * leader writes a second line, with the client's name and the forwarding node's address. A request
 * that certainly had no effect is not logged here.
 *
 * @module
 */
import { RaftError } from "../../../base/errors.ts";
import type { RevocationChange } from "../../../base/types.ts";
import type { ProposalSink } from "../../../core/driver/requests/requests.ts";
import type { LogFields, Logger } from "../../../base/logger.ts";
import { isSessionControl } from "../../../wire/messages/command_id.ts";
import type {
  AdministrativeCommand,
  MachineAccess,
} from "../../../core/state_machine/machine_access.ts";
import type { Caller } from "../../../wire/messages/hello.ts";
import { decodeKvResult, tryDecode } from "../../../wire/key_value/kv_codec.ts";
import type { KvAccessRule } from "../../../wire/key_value/kv_messages.ts";
import { decodeOperatorCall, READ_ACTIONS } from "../../../wire/messages/operator_call.ts";
import type { LeaderRequests } from "./forwarder.ts";

export interface AuditedClient {
  readonly caller: Caller | null;
  readonly address: string;
  /** True if `address` belongs to a node that forwards the client's requests. */
  readonly isForwarded?: boolean;
}

/** The audit log for the requests of one client. */
export class AuditLog {
  readonly #logger: Logger;
  readonly #machine: MachineAccess | null;
  readonly #client: AuditedClient;

  constructor(logger: Logger, machine: MachineAccess | null, client: AuditedClient) {
    this.#logger = logger;
    this.#machine = machine;
    this.#client = client;
  }

  /** Logs the action after `outcome` has settled, and returns `outcome`. */
  record<Result>(action: string, outcome: Promise<Result>, details?: LogFields): Promise<Result> {
    outcome.then(
      () => this.log(action, "done", details),
      (error) => this.#logIfOutcomeUnknown(action, error, details),
    );
    return outcome;
  }

  /** Returns a version of `leader` that logs the administrative requests. */
  watch(leader: LeaderRequests): LeaderRequests {
    const machine = this.#machine;
    return {
      proposeTo: (id, bytes, sink, correlationId) => {
        const command = machine === null || machine.isPlain(bytes, 0) || isSessionControl(id)
          ? null
          : machine.administrativeCommand(bytes);
        leader.proposeTo(
          id,
          bytes,
          command === null ? sink : this.#auditingSink(command, sink),
          correlationId,
        );
      },
      call: (request, caller, options) => {
        const outcome = leader.call(request, caller, options);
        const call = decodeOperatorCall(request);
        if (call === null || READ_ACTIONS.includes(call.action)) return outcome;
        // One field holds the arguments, so that they cannot replace the other fields.
        const { action, ...target } = call;
        const details = { target: JSON.stringify(target) };
        outcome.then((bytes) => {
          const reply = JSON.parse(new TextDecoder().decode(bytes));
          // An unfinished kill returns false.
          this.log(action, reply === false ? "unknown" : "done", details);
        }).catch((error) => this.#logIfOutcomeUnknown(action, error, details));
        return outcome;
      },
      changeMembership: (request) => {
        const outcome = leader.changeMembership(request);
        const { changes, force, revocationChange } = request;
        if (revocationChange !== undefined) {
          return this.#recordRevocations(outcome, revocationChange);
        }
        const texts = changes.map(({ action, id, address }) => `${action} ${id} ${address}`.trim());
        return this.record("change_membership", outcome, { changes: texts.join(", "), force });
      },
      transferLeadership: (target) =>
        this.record("transfer_leadership", leader.transferLeadership(target), {
          ...(target !== null && { target }),
        }),
    };
  }

  #recordRevocations<Result>(
    outcome: Promise<Result>,
    { add, remove }: RevocationChange,
  ): Promise<Result> {
    if (add.length + remove.length === 0) return outcome;
    const [revoked, undone] = [add, remove].map((list) => list.map(({ id }) => id).join(", "));
    return this.record("change_revocations", outcome, { revoked: revoked!, undone: undone! });
  }

  #auditingSink(command: AdministrativeCommand, sink: ProposalSink): ProposalSink {
    const [action, details] = describeCommand(command, this.#machine!.rules.rules);
    return {
      authorizer: sink.authorizer ?? null,
      client: sink.client ?? sink,
      clientName: sink.clientName,
      proposalApplied: (correlationId, outcome) => {
        const type = tryDecode(() => decodeKvResult(outcome.result.slice()))?.type;
        if (type !== "conditionFailed" && type !== "invalid") {
          this.log(action, "done", { ...details, index: outcome.index });
        }
        sink.proposalApplied(correlationId, outcome);
      },
      proposalFailed: (correlationId, error) => {
        this.#logIfOutcomeUnknown(action, error, details);
        sink.proposalFailed(correlationId, error);
      },
    };
  }

  #logIfOutcomeUnknown(action: string, error: unknown, details?: LogFields): void {
    if (!(error instanceof RaftError) || error.applied !== "no") {
      this.log(action, "unknown", details);
    }
  }

  log(action: string, outcome: "done" | "unknown", details?: LogFields): void {
    this.#logger.info("A client requested an administrative action", {
      event: "audit",
      action,
      outcome,
      ...clientFields(this.#client),
      ...details,
    });
  }
}

export function clientFields({ caller, address, isForwarded }: AuditedClient): LogFields {
  const names = { client: caller?.name ?? "", role: caller?.role ?? "" };
  return isForwarded ? { ...names, forwardedBy: address } : { ...names, address };
}

/** Omits the prefixes of the rules, because a log line must not contain key names. */
function describeCommand(
  command: AdministrativeCommand,
  rules: readonly KvAccessRule[],
): [action: string, details: LogFields] {
  switch (command.type) {
    case "setAccess":
      return ["set_access_rules", {
        rules: command.rules.length,
        changedFor: changedNames(rules, command.rules).join(", "),
      }];
    case "setQuota":
      return ["set_quota", { quotaBytes: command.quotaBytes }];
    case "compact":
      return ["compact_history", { revision: command.revision }];
    case "keepHistory":
      return ["keep_history", { changesMax: command.changesMax, bytesMax: command.bytesMax }];
    case "discardHistory":
      return ["discard_history", {}];
    case "raiseRevision":
      return ["raise_revision", { above: command.above }];
  }
}

/** Returns the names in the rules that were added or removed. */
function changedNames(before: readonly KvAccessRule[], after: readonly KvAccessRule[]): string[] {
  const idOf = ({ name, may, prefix }: KvAccessRule): string => `${may} ${prefix} ${name}`;
  const [old, next] = [new Set(before.map(idOf)), new Set(after.map(idOf))];
  const changed = [...before, ...after].filter((rule) =>
    old.has(idOf(rule)) !== next.has(idOf(rule))
  );
  return [...new Set(changed.map(({ name }) => name))];
}
