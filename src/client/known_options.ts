/**
 * Lists the options that each library call accepts, and reports unknown options. Plain JavaScript
 * has no compiler that would catch a misspelled option.
 *
 * Existing applications must keep working, so an unknown option is ignored with one warning. Only a
 * misspelled `dryRun: true` throws, because such a call would really delete the keys.
 * transaction.ts also rejects misplaced fields in the steps of a transaction.
 *
 * @module
 */
import {
  invalidArgument,
  isBytes,
  type KnownOptions,
  reportUnknownOptions,
} from "../base/checks.ts";
import { nearestMatch } from "../base/text/nearest_match.ts";
import { InvalidRequestError } from "../base/errors.ts";
import { OPTION_WARNINGS_MAX } from "../base/limits.ts";

/** A feature that an unknown option may request, and that is dangerous to ignore in a write. */
interface UnsupportedFeature {
  /** Matches common option names for the feature, in this library or in other stores. */
  readonly pattern: RegExp;
  /** The correct option names for the feature. A given call may accept only some of them. */
  readonly options: readonly string[];
  /** The consequence of ignoring the option. */
  readonly consequence: string;
}

const LIFETIME: UnsupportedFeature = {
  pattern: /^(ttl|expir|lease|life_?time|time_?to_?live|[ep]x$)/i,
  options: ["lifetime"],
  consequence: "the key never expires",
};
const CONDITION: UnsupportedFeature = {
  pattern: /^(if|only_?if|unless|cond|compar|expect|prev_?[ver]|(when|revision|cas|nx|xx)$)/i,
  options: ["ifUnchanged", "condition", "compare"],
  consequence: "the write is unconditional",
};
const DRY_RUN: UnsupportedFeature = {
  pattern: /^dry/i,
  options: ["dryRun"],
  consequence: "this is not a dry run",
};
const AMOUNT: UnsupportedFeature = {
  pattern: /^(by|delta|step|amount|increment)$/i,
  options: ["amount"],
  consequence: "the increment is 1",
};
const RELATION: UnsupportedFeature = {
  pattern: /^(op|operator|relation|result)$/i,
  options: ["is"],
  consequence: 'the comparison uses "="',
};

const USAGE: Readonly<Record<string, string>> = {
  lifetime: 'lifetime: { type: "ttl", ttlMs } or { type: "lease", leaseId }',
};

const warned = new Set<string>();

/** Forgets which warnings `warnOnce` has printed. For tests, which share one process. */
export function forgetWarnings(): void {
  warned.clear();
}

export function warnOnce(subject: string, message: () => string): void {
  if (warned.has(subject) || warned.size >= OPTION_WARNINGS_MAX) return;
  warned.add(subject);
  console.warn(`raft: ${message()}`);
}

/** Creates the option checker for one library call. `callName` is its name in messages. */
export function knownOptions(
  callName: string,
  takes: {
    readonly names: readonly string[];
    /** Further names that the call accepts. No message suggests them. */
    readonly internal?: readonly string[];
    readonly features?: readonly UnsupportedFeature[];
  },
): KnownOptions {
  const { names, internal = [], features = [] } = takes;
  const wanted = (name: string): string => {
    const near = nearestMatch(name, names);
    return near === undefined ? `expected one of ${names.join(", ")}` : `did you mean ${near}?`;
  };
  const reported = new Set<string>();
  const warn: KnownOptions["report"] = (name, given) => {
    // The caller has probably passed a command id. Without it, a retry would be applied again.
    if (isBytes(given)) throw invalidArgument("the options", given, "an object");
    const value = given[name];
    if (value === undefined) return;
    if (value && /^dry[-_]?run$/i.test(name) && names.includes("dryRun") && !given.dryRun) {
      throw new InvalidRequestError(
        `Unknown option "${name}" in ${callName}: ignoring it would really delete the keys; use ` +
          "dryRun",
      );
    }
    if (reported.has(name) || reported.size >= OPTION_WARNINGS_MAX) return;
    reported.add(name);
    const ignored = `The option "${name}" of ${callName} is unknown and ignored`;
    for (const { pattern, options, consequence } of value === false ? [] : features) {
      if (!pattern.test(name) && !isMisspelt(name, options)) continue;
      const own = options.filter((option) => names.includes(option));
      // No harm is done if the caller also passed the correct option.
      if (own.some((option) => given[option] !== undefined)) continue;
      const usage = own.map((option) => USAGE[option] ?? option).join(" or ") ||
        `one of ${names.join(", ")}`;
      warnOnce(`${name} ${consequence}`, () => `${ignored}, so ${consequence}: expected ${usage}`);
      return void warned.add(name);
    }
    // Deduplicate by option name only, because one library call may forward its options to another.
    warnOnce(name, () => `${ignored}: ${wanted(name)}`);
  };
  return { callName, names: new Set([...names, ...internal]), report: warn };
}

/**
 * Reports each option that the call does not accept. If `options` is not an object, this only
 * warns, because a method such as `stop` may be a listener that receives a signal's name.
 */
export function warnAboutOptions(options: unknown, known: KnownOptions): void {
  if (typeof options === "object") return reportUnknownOptions(options ?? {}, known);
  const message = () =>
    `The options of ${known.callName} are ignored because they are not an object`;
  warnOnce(`options of ${known.callName}`, message);
}

export function warnAboutTlsOptions(tls: object): void {
  reportUnknownOptions(tls, "ca" in tls ? OPTIONS.tlsTexts : OPTIONS.tlsFiles);
}

/** Short names never match, because they are close to too many other names. */
function isMisspelt(name: string, names: readonly string[]): boolean {
  return name.length > 4 && nearestMatch(name, names) !== undefined;
}

function defineCallOptions(call: string, ...groups: readonly (readonly string[])[]): KnownOptions {
  return knownOptions(call, { names: groups.flat() });
}

function defineWriteOptions(
  call: string,
  names: readonly string[],
  ...more: readonly UnsupportedFeature[]
): KnownOptions {
  return knownOptions(call, { names, features: [CONDITION, DRY_RUN, ...more] });
}

const REQUEST = ["timeoutMs", "signal"];
const COMMAND_ID = ["commandId", "idempotencyKey"];
const PROPOSE = [...REQUEST, ...COMMAND_ID];
const FRESHNESS = ["consistency", "maxAgeMs"];
const QUERY = [...REQUEST, ...FRESHNESS, "endpoint", "spread"];
const DELETE = [...PROPOSE, "ifUnchanged", "condition"];
const PUT = [...DELETE, "lifetime", "returnPrevious"];
const LIST = [...QUERY, "revision", "after", "limit", "withValues"];
const WATCH = [...QUERY, "from", "initial", "withPrevious", "keepsProcess"];
const LEASE = [...REQUEST, "ttlMs", "runtime"];
const CLIENT = ["endpoints", "nearest", "timeoutMs", "clusterName", "clusterId", "tls", "runtime"];

/** Options that `KeyValueClient` has already checked and forwards to `propose` or `query`. */
const FORWARDED = [...PUT, ...LIST, ...WATCH, "dryRun", "amount", "isAwaited"];

export const OPTIONS = {
  client: defineCallOptions("RaftClient", CLIENT, ["followRestore", "isAdministrative"]),
  tlsTexts: defineCallOptions("tls", ["ca", "certificate", "key", "revoked", "serverName"]),
  tlsFiles: defineCallOptions("tls", [
    "directory",
    "caFile",
    "certificateFile",
    "keyFile",
    "revokedFile",
    "secret",
    "secretFile",
  ]),
  propose: knownOptions("propose", { names: PROPOSE, internal: FORWARDED }),
  query: knownOptions("query", { names: QUERY, internal: FORWARDED }),
  subscribe: defineCallOptions("subscribe", QUERY, ["onConnectionChange"]),
  request: defineCallOptions("this call", REQUEST),
  openSession: defineCallOptions("openSession", REQUEST, ["sessionTimeoutMs"]),
  status: defineCallOptions("status", REQUEST, ["endpoint", "activity"]),
  statusOfAll: defineCallOptions("statusOfAll", REQUEST, ["patienceMs"]),
  changeMembership: knownOptions("changeMembership", {
    names: [...REQUEST, "force", "isDrain", "isAutomatic"],
    features: [DRY_RUN],
  }),
  transferLeadership: defineCallOptions("transferLeadership", REQUEST, ["target"]),
  triggerSnapshot: defineCallOptions("triggerSnapshot", REQUEST, ["endpoint"]),
  openSnapshot: defineCallOptions("openSnapshot", REQUEST, ["endpoint", "consistency"]),
  stop: defineCallOptions("stop", ["handOver", "timeoutMs"]),

  get: defineCallOptions("a key read", QUERY, ["revision"]),
  list: defineCallOptions("list", LIST),
  lease: defineCallOptions("lease", QUERY, ["after", "limit"]),
  watch: defineCallOptions("watch", WATCH),
  put: defineWriteOptions("put", PUT, LIFETIME),
  delete: defineWriteOptions("delete", DELETE),
  deletePrefix: defineWriteOptions("deletePrefix", [...PROPOSE, "dryRun"]),
  increment: defineWriteOptions("increment", [...PROPOSE, "amount"], LIFETIME, AMOUNT),
  transaction: defineWriteOptions(
    "the options of a transaction",
    [...QUERY, ...COMMAND_ID],
    LIFETIME,
  ),

  steps: defineWriteOptions("a transaction", ["compare", "then", "else"]),
  compare: knownOptions("a compare", {
    names: [
      ...["key", "prefix", "is", "exists", "value"],
      ...["revision", "createRevision", "version", "leaseId"],
    ],
    features: [RELATION],
  }),
  putStep: defineWriteOptions(
    "a put step",
    ["put", "value", "keepValue", "lifetime", "keepLifetime", "returnPrevious"],
    LIFETIME,
  ),
  deleteStep: defineWriteOptions("a delete step", ["delete", "returnPrevious"]),
  deletePrefixStep: defineWriteOptions("a deletePrefix step", ["deletePrefix", "returnPrevious"]),
  getStep: defineCallOptions("a get step", ["get", "revision"]),
  listStep: defineCallOptions(
    "a list step",
    ["list", "limit", "withValues", "order", "createRevisionMax", "revision"],
  ),
  order: defineCallOptions("a sort order", ["by", "descending"]),

  keepLease: defineCallOptions("keepLease", LEASE, ["leaseId"]),
  lock: defineCallOptions("a lock", LEASE, ["value", "limit"]),
  runOnce: defineCallOptions("runOnce", LEASE, ["value", "withinMs", "retries"]),
} as const satisfies Record<string, KnownOptions>;
