/**
 * Access control for the key-value store.
 *
 * Without rules, only the role in the client's certificate counts. With rules, both a rule and the
 * role must allow a request. A single rule must cover a whole range, because a filtered response
 * would silently omit keys.
 *
 * Decisions never depend on whether keys exist, so a denial reveals nothing about the data. The
 * exception is a request for a lease, which is checked against the lease's keys.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { LEASE_KEYS_CHECKED_MAX, LIST_ITEMS_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import { Command_Which } from "../../wire/format/generated/tags.ts";
import type { Caller } from "../../wire/messages/hello.ts";
import {
  decodeKvResult,
  decodeKvWatch,
  type PlainGet,
  type PlainPut,
  readPlainGet,
  readPlainPut,
  tagOfKvCommand,
  tryDecode,
} from "../../wire/key_value/kv_codec.ts";
import type {
  KvAccessResult,
  KvAccessRule,
  KvKeys,
  KvOperationResult,
  KvQuery,
} from "../../wire/key_value/kv_messages.ts";
import { decodeKvCommand, decodeKvQuery } from "../../wire/key_value/kv_request_decoder.ts";
import { comesBefore, fromByteString, toByteString } from "../../base/text/byte_string.ts";
import type {
  AdministrativeCommand,
  MachineAccess,
  MachineAuthorizer,
  Missing,
} from "../../core/state_machine/machine_access.ts";
import {
  coversAllKeys,
  isOneKey,
  isUnbounded,
  prefixRange,
  singleKeyRange,
} from "../../client/key_value/key_range.ts";
import { type AccessChecks, traitsOf } from "./command_traits.ts";
import type { KeyValueData } from "./key_value_data.ts";
import { grantsSql, isSqlRule } from "../../client/key_value/sql_rule.ts";
import { hasSqlMagic } from "../../core/state_machine/sql_magic.ts";

const plainPut: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
const plainGet: PlainGet = { keyStart: 0, keyEnd: 0 };
const NOTHING = new Uint8Array(0);
const EVERYTHING = prefixRange(NOTHING);
const SHOWN_BYTES = 64;
const ADMINISTRATIVE_TAGS: readonly Command_Which[] = [
  Command_Which.SET_ACCESS,
  Command_Which.SET_QUOTA,
  Command_Which.COMPACT,
  Command_Which.KEEP_HISTORY,
  Command_Which.DISCARD_HISTORY,
  Command_Which.RAISE_REVISION,
];

export class KeyValueRules implements MachineAccess {
  rulesChanged: () => void = () => {};
  readonly #data: () => KeyValueData;

  /** `data` is a function because a restore replaces the store's data. */
  constructor(data: () => KeyValueData) {
    this.#data = data;
  }

  get rules(): KvAccessResult {
    return this.#data().settings.access;
  }

  /** A plain put has no data section. See `tagOfKvCommand`. The log can also have page changes. */
  isPlain(bytes: Uint8Array, start: number): boolean {
    return (bytes[start + 4] === 0 && bytes[start + 5] === 0) || hasSqlMagic(bytes, start);
  }

  administrativeCommand(bytes: Uint8Array): AdministrativeCommand | null {
    const command = tryDecode(() =>
      ADMINISTRATIVE_TAGS.includes(tagOfKvCommand(bytes)) ? decodeKvCommand(bytes.slice()) : null
    );
    return command as AdministrativeCommand | null;
  }

  revisionAt(index: Index): Index {
    return index + this.#data().table.history.revisionOffset;
  }

  judgeOf(caller: Caller | null, rules = (): KvAccessResult => this.rules): MachineAuthorizer {
    return new KeyValueAuthorizer(caller, this.#data, rules);
  }

  get hasRules(): boolean {
    return this.rules.rules.length > 0;
  }

  isAboutRules(command: Uint8Array): boolean {
    return !this.isPlain(command, 0) && this.administrativeCommand(command)?.type === "setAccess";
  }
}

class KeyValueAuthorizer implements MachineAuthorizer, AccessChecks {
  readonly #caller: Caller | null;
  readonly #data: () => KeyValueData;
  readonly #activeRules: () => KvAccessResult;
  /** The rule set from which `#cachedCallerRules` was computed. */
  #cachedRuleSet: KvAccessResult | null = null;
  #cachedCallerRules: readonly KvAccessRule[] = [];

  constructor(caller: Caller | null, data: () => KeyValueData, activeRules: () => KvAccessResult) {
    this.#caller = caller;
    this.#activeRules = activeRules;
    this.#data = data;
  }

  command(bytes: Uint8Array): Missing | null {
    if (readPlainPut(bytes, plainPut)) return this.#checkKey("write", bytes, plainPut);
    // Decode a copy, because decoding some old encodings modifies the buffer.
    const command = tryDecode(() => decodeKvCommand(bytes.slice()));
    // Only clients with access to all keys may send a request that cannot be decoded.
    return command === null
      ? this.checkKeyRange("write", EVERYTHING)
      : traitsOf(command).permission(command, this);
  }

  /** A legacy digest excludes the keys that a transaction reads, so a retry may name others. */
  replay(bytes: Uint8Array): Missing | null {
    if (this.readEverything() === null) return null;
    const result = tryDecode(() => decodeKvResult(bytes.slice()));
    if (result?.type !== "transaction" || this.#mayReadResult(result)) return null;
    // The error must not reveal the names of the keys.
    return { may: "read", what: "the result of the earlier transaction with this request id" };
  }

  query(bytes: Uint8Array): Missing | null {
    if (readPlainGet(bytes, plainGet)) return this.#checkKey("read", bytes, plainGet);
    const query = tryDecode(() => decodeKvQuery(bytes.slice()));
    return query === null ? this.checkKeyRange("read", EVERYTHING) : this.#checkQuery(query);
  }

  watch(bytes: Uint8Array): Missing | null {
    const watch = tryDecode(() => decodeKvWatch(bytes));
    return this.checkKeyRange("read", watch === null ? EVERYTHING : watch.keys);
  }

  writeAnything(): Missing | null {
    const isAllowed = this.#callerRules === null ||
      this.#cachedCallerRules.some(({ may }) => may === "write");
    return isAllowed && this.#caller?.role !== "reader" ? null : { may: "write", what: "any key" };
  }

  readEverything(): Missing | null {
    return this.checkKeyRange("read", EVERYTHING);
  }

  sqlGrant(): "read" | "write" | null {
    const caller = this.#caller;
    const grants = this.#activeRules().rules.filter((rule) =>
      caller !== null && appliesTo(caller, rule) && grantsSql(rule)
    );
    if (grants.length === 0) return null;
    return grants.some(({ may }) => may === "write") ? "write" : "read";
  }

  #checkQuery(query: KvQuery): Missing | null {
    switch (query.type) {
      case "get":
        return this.checkKeyRange("read", singleKeyRange(query.key));
      case "list":
        return this.checkKeyRange("read", prefixRange(query.prefix));
      case "lease":
        return this.checkLeaseKeys("read", query);
      case "leases":
        return this.readEverything();
      case "range":
      case "copy":
      case "lockKeys":
        return this.checkKeyRange("read", query.keys);
      case "transaction":
        return traitsOf(query).permission(query, this);
      case "history":
        return this.requireOperator("the history");
      case "access":
        return this.requireOperator("the access rules");
      case "quota":
        return this.requireOperator("the quota");
      default:
        return unreachable(query);
    }
  }

  #mayReadResult(result: KvOperationResult): boolean {
    if (result.type === "transaction") {
      return result.results.every((one) => this.#mayReadResult(one));
    }
    return result.type !== "range" ||
      result.entries.every(({ key }) => this.checkKeyRange("read", singleKeyRange(key)) === null);
  }

  checkLeaseKeys(
    may: "read" | "write",
    { leaseId, after = NOTHING }: { readonly leaseId: number; readonly after?: Uint8Array },
  ): Missing | null {
    const everything = this.checkKeyRange(may, EVERYTHING);
    const { leases } = this.#data();
    if (everything === null || leases.get(leaseId) === undefined) return null;
    let left = may === "read" ? LIST_ITEMS_MAX : LEASE_KEYS_CHECKED_MAX;
    let isAllowed = true;
    leases.visitKeys(leaseId, {
      after: toByteString(after),
      visit: (key) => {
        left -= 1;
        if (left < 0) isAllowed = may === "read";
        else isAllowed = this.checkKeyRange(may, singleKeyRange(fromByteString(key))) === null;
        return isAllowed && left >= 0;
      },
    });
    return isAllowed ? null : { may, what: `all keys of lease ${leaseId}` };
  }

  requireOperator(what: string): Missing | null {
    const isAllowed = this.#callerRules === null && this.#caller === null;
    return isAllowed ? null : { may: "operate", what };
  }

  #checkKey(
    may: "read" | "write",
    bytes: Uint8Array,
    { keyStart, keyEnd }: PlainGet,
  ): Missing | null {
    return this.checkKeyRange(may, singleKeyRange(bytes.subarray(keyStart, keyEnd)));
  }

  checkKeyRange(may: "read" | "write", keys: KvKeys): Missing | null {
    const isReadOnly = may === "write" && this.#caller?.role === "reader";
    const rules = this.#callerRules;
    const isAllowed = rules === null ||
      rules.some((rule) =>
        (may === "read" || rule.may === "write") && prefixCoversRange(rule.prefix, keys)
      );
    return isAllowed && !isReadOnly ? null : { may, what: describeKeys(keys) };
  }

  /** The rules that apply to this client, or null if the store has no rules at all. */
  get #callerRules(): readonly KvAccessRule[] | null {
    const access = this.#activeRules();
    if (access !== this.#cachedRuleSet) {
      this.#cachedRuleSet = access;
      this.#cachedCallerRules = this.#caller === null ? [] : rulesFor(this.#caller, access.rules);
    }
    return access.rules.length === 0 ? null : this.#cachedCallerRules;
  }
}

/** Returns the rules that grant keys to the caller. */
export function rulesFor(caller: Caller, rules: readonly KvAccessRule[]): KvAccessRule[] {
  return rules.filter((rule) => appliesTo(caller, rule) && !isSqlRule(rule));
}

function appliesTo(caller: Caller, { name }: KvAccessRule): boolean {
  return name === "*" || name === caller.name;
}

/** True if every key in the range starts with `prefix`. */
function prefixCoversRange(prefix: Uint8Array, keys: KvKeys): boolean {
  if (prefix.length === 0) return true;
  const { key, end } = keys;
  for (let at = 0; at < prefix.length; at += 1) if (key[at] !== prefix[at]) return false;
  if (isOneKey(keys)) return true;
  const all = prefixRange(prefix);
  if (isUnbounded(all)) return true;
  return !isUnbounded(keys) && !comesBefore(all.end, end);
}

function describeKeys(keys: KvKeys): string {
  if (coversAllKeys(keys)) return "every key";
  const isTruncated = keys.key.length > SHOWN_BYTES;
  const text = new TextDecoder().decode(keys.key.subarray(0, SHOWN_BYTES));
  const key = JSON.stringify(isTruncated ? `${text}…` : text);
  return isOneKey(keys) ? key : `all keys from ${key} on`;
}
