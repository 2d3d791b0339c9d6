/**
 * The commands that read and write single keys: `get`, `put` and `incr`.
 *
 * @module
 */
import {
  data,
  duration,
  integer,
  optional,
  settings,
  type SettingValues,
  toggle,
} from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { TTL_MS_MAX, VALUE_BYTES_MAX } from "../../base/limits.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import {
  type KvCondition,
  type KvLifetime,
  NO_CONDITION,
} from "../../wire/key_value/kv_messages.ts";
import {
  checkValue,
  keyBytes,
  keyFields,
  printable,
  shellWord,
  toBytes,
  valueFields,
} from "../bytes_text.ts";
import { declareCommand } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import {
  explainConditionError,
  explainLeaseError,
  lifetimeFields,
  prefixHint,
  readOptions,
  requestIdSetting,
  revisionSetting,
  writeOptions,
} from "../key_value_requests.ts";
import { commandHint } from "../line/suggested_command.ts";
import { readValue, valueSettings } from "../value_argument.ts";
import { getHistory } from "./get_history.ts";

export const get = declareCommand({
  name: "get",
  summary: "Read a key",
  description: "Prints the value. If the output is piped, it is exactly the stored bytes. On a " +
    "terminal, control characters are escaped, and a newline is added. Exits with code 3 if the " +
    "key does not exist.\n\n" +
    "--history also works for a deleted key, as far back as raft history reaches.",
  examples: {
    "raft get greeting": "print the value",
    "raft get photo > photo.jpg": "save the exact bytes",
    "raft get limit --default 10": "print 10 if the key does not exist",
    "raft get greeting --revision 17": "the value at revision 17",
    "raft get greeting --history --limit 10": "the last 10 revisions of the key",
    "raft get greeting --consistency stale:1s":
      "read from any node whose data is at most 1s out of date",
  },
  arguments: settings({ key: data({ placeholder: "KEY", summary: "The key" }) }),
  options: settings({
    revision: revisionSetting(),
    revisionInfo: toggle({ summary: "Print the revisions and the serving node on stderr" }),
    default: optional(data({
      placeholder: "V",
      summary: "If the key does not exist, print this and exit 0",
    })),
    history: toggle({ summary: "List the revisions of the key, newest first" }),
    limit: optional(integer({
      placeholder: "N",
      summary: "With --history: list at most this many revisions",
      min: 1,
      defaultNote: "all",
    })),
  }),
  async run(context, { arguments: { key }, options }) {
    const bytes = keyBytes(key);
    if (options.history) {
      if (options.default !== undefined || options.revisionInfo) {
        throw new UsageError("Cannot use --history with --default or --revision-info", {
          fix: ["omit --history to read one value, or omit the other flag"],
        });
      }
      return await getHistory(context, bytes, options);
    }
    if (options.limit !== undefined) {
      throw new UsageError("Cannot use --limit without --history", {
        fix: ["add --history to list the revisions of the key, or use raft ls to list keys"],
      });
    }
    const { keyValue } = await context.cluster();
    const asOf = options.revision === undefined ? {} : { revision: options.revision };
    const read = await keyValue.get(bytes, { ...readOptions(context), ...asOf });
    const { found, value, revision, createRevision, version } = read;
    if (!found && options.default === undefined) {
      const state = options.revision === undefined
        ? "does not exist"
        : `did not exist at revision ${options.revision}`;
      throw new CommandFailure(`key "${printable(bytes)}" ${state}`, {
        exit: ExitCode.notFound,
        fix: [
          ...await prefixHint(context, { key: bytes, words: ["ls --values", bytes] }),
          options.revision === undefined
            ? `create it: ${commandHint(context, ["put", bytes, toBytes("VALUE")])}`
            : "to read the current value, omit --revision",
          "or print a default value: --default V",
        ],
      });
    }
    const bytesShown = found ? value : toBytes(options.default ?? "");
    const isStale = context.globals.consistency.level === "stale";
    const document = {
      ...keyFields(bytes),
      ...valueFields(bytesShown),
      revision,
      createRevision,
      version,
      servedBy: read.servedBy,
      ...(isStale ? { ageMs: read.ageMs } : {}),
      ...(found ? {} : { isDefault: true }),
    };
    const info = `revision ${revision}, created at ${createRevision}, version ${version}, ` +
      `served by node ${read.servedBy}`;
    return { document, text: bytesShown, notes: options.revisionInfo ? [info] : [] };
  },
});

const putOptions = settings({
  ifRevision: optional(integer({
    placeholder: "N",
    summary: "Only if the key has this revision; 0: only if it does not exist",
  })),
  ifValue: optional(data({ placeholder: "V", summary: "Only if the key holds this value" })),
  ifAbsent: toggle({ summary: "Only if the key does not exist" }),
  ifPresent: toggle({ summary: "Only if the key exists" }),
  ttl: optional(
    duration({ summary: "Delete the key after this time", min: 1, max: TTL_MS_MAX }),
  ),
  lease: optional(integer({
    placeholder: "ID",
    summary: "Delete the key when this lease ends",
    min: 1,
  })),
  previous: toggle({ summary: "Show the previous value" }),
  ...valueSettings("VALUE"),
  requestId: requestIdSetting(),
});

type PutOptions = SettingValues<(typeof putOptions)["shape"]>;

function conditionFromFlags({ ifRevision, ifValue, ifAbsent, ifPresent }: PutOptions): KvCondition {
  const conditions: KvCondition[] = [];
  if (ifRevision !== undefined) conditions.push({ type: "revision", revision: ifRevision });
  if (ifValue !== undefined) conditions.push({ type: "value", value: toBytes(ifValue) });
  if (ifAbsent) conditions.push({ type: "absent" });
  if (ifPresent) conditions.push({ type: "present" });
  if (conditions.length > 1) {
    throw new UsageError("Cannot use more than one condition", {
      fix: ["use only one of --if-revision, --if-value, --if-absent, --if-present"],
    });
  }
  return conditions[0] ?? NO_CONDITION;
}

function lifetimeFromFlags({ ttl, lease }: PutOptions): { readonly lifetime?: KvLifetime } {
  if (ttl !== undefined && lease !== undefined) {
    throw new UsageError("Cannot use --ttl and --lease together", {
      fix: [
        "use --ttl to expire the key after a fixed time, or --lease to delete it when a lease ends",
      ],
    });
  }
  return lifetimeFields(ttl, lease);
}

export const put = declareCommand({
  name: "put",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Write a key",
  description: "The command returns after the write is durable on a majority of the voters. If a " +
    "condition is false, nothing changes and the exit code is 4. A put without --ttl or --lease " +
    "makes an expiring key permanent.\n\n" +
    "After exit code 7, repeat the command with the --request-id from the error message.",
  examples: {
    "raft put greeting hello": "write",
    "raft put photo --file photo.jpg": "from a file",
    "date | raft put now -": "read the value from standard input",
    'raft put --literal -- "$key" "$value"':
      "store the variables as they are, even if they begin with - or @",
    "raft put leader me --if-absent": "write only if the key does not exist",
    "raft put n 2 --if-revision 17": "write only if the key is still at revision 17",
    "raft put here yes --ttl 30s": "write a key that expires after 30 seconds",
  },
  arguments: settings({
    key: data({ placeholder: "KEY", summary: "The key" }),
    value: optional(data({ placeholder: "VALUE", summary: "The value; - reads standard input" })),
  }),
  options: putOptions,
  async run(context, { arguments: { key, value }, options, followsDashes = false }) {
    const bytes = keyBytes(key);
    const condition = conditionFromFlags(options);
    const lifetime = lifetimeFromFlags(options);
    const valueBytes = checkValue(
      await readValue(context, {
        command: "put KEY",
        placeholder: "VALUE",
        argument: value,
        followsDashes,
        file: options.file,
        literal: options.literal,
        bytesMax: VALUE_BYTES_MAX,
      }),
    );
    const { keyValue } = await context.cluster();
    const send = {
      ...writeOptions(context, options.requestId),
      condition,
      returnPrevious: options.previous,
      ...lifetime,
    };
    const { revision, created, previous, term, index } = await keyValue
      .put(bytes, valueBytes, send)
      .catch((error) => explainConditionError(error, { context, key: bytes, condition }))
      .catch(explainLeaseError);
    const before = previous === null
      ? null
      : { ...valueFields(previous.value), revision: previous.revision };
    const document = {
      ...keyFields(bytes),
      revision,
      created,
      term,
      index,
      ...(options.previous ? { previous: before } : {}),
    };
    const was = previous === null
      ? ""
      : `, was ${printable(previous.value)} (revision ${previous.revision})`;
    const what = created ? "created" : "updated";
    const text = `${what} ${printable(bytes)}, revision ${revision}${was}`;
    return { document, text, quietText: options.previous ? text : "" };
  },
});

/** The store rejects an increment if the value is not an integer or the sum is too large. */
function throwIncrementError(error: unknown, key: Uint8Array): never {
  if (!(error instanceof InvalidRequestError)) throw error;
  throw new CommandFailure(`Cannot increment "${printable(key)}": ${error.message}`, {
    exit: ExitCode.condition,
    fix: [`check the value for spaces or a final newline: raft get ${shellWord(key)} --json`],
    cause: error,
  });
}

export const incr = declareCommand({
  name: "incr",
  isWrite: true,
  summary: "Increment a key that holds an integer",
  description: "A key that does not exist counts as 0.",
  examples: {
    "raft incr visits": "add 1",
    "raft incr stock -5": "subtract 5",
    "raft incr visits --request-id r1":
      "add 1 only once, even if you repeat the command with id r1",
  },
  arguments: settings({
    key: data({ placeholder: "KEY", summary: "The key" }),
    by: optional(integer({
      placeholder: "BY",
      summary: "The amount to add (default 1); may be negative",
      min: -INTEGER_MAX,
    })),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { key, by }, options }) {
    const bytes = keyBytes(key);
    const { keyValue } = await context.cluster();
    const send = { ...writeOptions(context, options.requestId), amount: by ?? 1 };
    const { value, revision } = await keyValue.increment(bytes, send)
      .catch((error) => throwIncrementError(error, bytes));
    return { document: { ...keyFields(bytes), value, revision }, text: String(value) };
  },
});
