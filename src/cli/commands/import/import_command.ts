/**
 * `raft import`: writes the keys from an export file or a running etcd into the cluster, with many
 * puts in flight.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import {
  address,
  data,
  integer,
  optional,
  settings,
  type SettingValues,
  text,
  toggle,
} from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { decodeLeniently } from "../../../base/text/decode_text.ts";
import { REVISION_ABOVE_MAX } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type { KvLifetime } from "../../../wire/key_value/kv_messages.ts";
import { prefixRange } from "../../../client/key_value/key_range.ts";
import { shellWord } from "../../bytes_text.ts";
import { EtcdImport } from "./etcd_import.ts";
import { EtcdSource } from "./etcd_source.ts";
import { type ImportFile, openImport } from "./import_file.ts";
import { KeyWriter } from "./key_writer.ts";
import { LeaseCopies } from "./lease_copies.ts";
import { refuseEtcdDirectory } from "../../../core/storage/directory/etcd_directory.ts";
import { raiseRevision } from "./revision_raise.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { counted } from "../../../base/text/counted.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { readTextFile } from "../../read_text_file.ts";
import { requireStandardInput } from "../../terminal.ts";

interface ImportState {
  readonly writer: KeyWriter;
  readonly recordNoun: ImportFile["recordNoun"];
  /** Number of keys whose lease was not recreated. */
  leases: number;
  /** Number of keys whose Consul flags were dropped. */
  flags: number;
  /** Number of keys that were skipped because the file lacks their time to live. */
  unknownTtlCount: number;
  /** True if an etcd export declares that it lacks keys. */
  isFileIncomplete: boolean;
  /** Null until `raiseRevision` has run. */
  revisionNotes: string[] | null;
  /** The first invalid record. That record and all later ones were not sent. */
  badRecord: { readonly number: number; readonly fault: UsageError } | null;
}

const REPEAT_IS_SAFE = "this is safe, because a key may already have its imported value";

/** Stops at the first invalid record or failed put. */
async function sendRecords(
  context: CommandContext,
  file: string,
  { above, overwrite }: ImportFlags,
): Promise<ImportState> {
  const { host, globals: { timeoutMs, yes: allowEmpty } } = context;
  const cluster = await context.cluster();
  const { files } = await context.runtime();
  const isInput = file === "-";
  if (!isInput) await refuseEtcdDirectory(files, file);
  const chunks = isInput
    ? requireStandardInput(host, [
      "pass a file name, or redirect standard input: raft import < FILE",
    ])
    : host.files.chunks(file);
  const totalBytes = isInput ? 0 : await files.size(file) ?? 0;
  let isFileIncomplete = false;
  const { recordNoun, records, revision: source } = await openImport(chunks, {
    allowEmpty,
    onIncomplete: () => isFileIncomplete = true,
  });
  const leaseCopies = new LeaseCopies(cluster, { timeoutMs });
  const writer = new KeyWriter(context, cluster.keyValue, { overwrite });
  const { window } = writer;
  const result: Omit<ImportState, "isFileIncomplete"> = {
    writer,
    recordNoun,
    leases: 0,
    flags: 0,
    unknownTtlCount: 0,
    revisionNotes: null,
    badRecord: null,
  };
  await withProgress(context, "importing", async (progress) => {
    let number = 1;
    try {
      for await (const record of records) {
        number = record.number;
        const { key, value, ttlMs, etcdLease, hadLease, hasUnknownTtl, hadFlags } = record.parse();
        // Parse the first record before this, so that a file in the wrong format changes nothing.
        result.revisionNotes ??= await raiseRevision(context, { source, above });
        const leaseId = etcdLease && await leaseCopies.grantIfPossible(etcdLease.etcdId, {
          ttlMs: etcdLease.ttlMs,
          remainingMs: ttlMs!,
        }).catch((error) => {
          window.failure ??= { number, error };
          return null;
        });
        if (hadLease || (etcdLease !== null && leaseId === null)) result.leases += 1;
        if (hadFlags) result.flags += 1;
        const lifetime = lifetimeOf(leaseId, ttlMs);
        if (hasUnknownTtl) {
          result.unknownTtlCount += 1;
          context.warn(`skipped ${shellWord(key)}: the file lacks the time to live of its lease`);
        } else if (!await writer.add({ recordNumber: number, key, value, lifetime })) break;
        if (totalBytes > 0) progress(record.endBytes, totalBytes);
        // If the input cannot be decoded from here on, the error belongs to the next record.
        number += 1;
      }
      result.revisionNotes ??= await raiseRevision(context, { source, above });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      result.badRecord = { number, fault: error };
    } finally {
      await window.drain();
    }
  });
  return { ...result, isFileIncomplete };
}

function lifetimeOf(leaseId: Index | null, ttlMs: number | null): KvLifetime | null {
  if (leaseId !== null) return { type: "lease", leaseId };
  return ttlMs === null ? null : { type: "ttl", ttlMs };
}

function importNotes(
  { recordNoun, writer, leases, flags, revisionNotes }: ImportState,
): string[] {
  const time = recordNoun === "line"
    ? "and now have a TTL equal to the remaining lease time"
    : "whose TTL is not in the file: these keys no longer expire";
  return [
    ...(leases === 0 ? [] : [`${leases} of the keys belonged to leases, ${time}`]),
    ...expiredLeaseNote(writer.expiredCount),
    ...(flags === 0 ? [] : [`${flags} of the keys had Consul flags, which were not imported`]),
    ...revisionNotes ?? [],
  ];
}

const importSettings = settings({
  overwrite: toggle({ summary: "Replace the keys that have another value in the cluster" }),
  above: optional(integer({
    placeholder: "REVISION",
    summary: "Raise the cluster's revision above this number, even if the store has keys. This " +
      "discards the key history",
    min: 0,
    max: REVISION_ABOVE_MAX,
  })),
  fromEtcd: optional(address({
    placeholder: "HOST:PORT",
    summary: "Copy from the running etcd at this client address",
  })),
  prefix: optional(data({
    placeholder: "P",
    summary: "With --from-etcd: copy only keys with this prefix",
  })),
  etcdCa: optional(text({
    placeholder: "FILE",
    summary: "CA certificates to trust, if etcd uses TLS",
  })),
  etcdCert: optional(
    text({ placeholder: "FILE", summary: "Client certificate to present to etcd" }),
  ),
  etcdKey: optional(
    text({ placeholder: "FILE", summary: "Private key of the client certificate" }),
  ),
  etcdUser: optional(text({
    placeholder: "NAME",
    summary: "An etcd user that can read the keys, if authentication is enabled",
  })),
  etcdPassword: optional(text({
    placeholder: "FILE",
    summary: "File that contains the password of --etcd-user",
  })),
});

type ImportFlags = SettingValues<(typeof importSettings)["shape"]>;

async function openEtcd({ host }: CommandContext, flags: ImportFlags): Promise<EtcdSource> {
  const readPemText = async (path: string | undefined): Promise<string | undefined> =>
    path === undefined ? undefined : decodeLeniently(await host.files.read(path));
  const { etcdUser: name, etcdPassword } = flags;
  if ((name === undefined) !== (etcdPassword === undefined)) {
    throw new UsageError("--etcd-user and --etcd-password must be used together");
  }
  const [ca, certificate, key] = await Promise.all(
    [flags.etcdCa, flags.etcdCert, flags.etcdKey].map(readPemText),
  );
  const password = etcdPassword === undefined ? "" : await readTextFile(host.files, etcdPassword);
  const isPlain = (ca ?? certificate ?? key) === undefined;
  const source = new EtcdSource({
    ...splitAddress(flags.fromEtcd!)!,
    tls: isPlain ? undefined : { ca, certificate, key },
    request: (options) => host.requestHttp(options),
    // Strip the trailing newline that editors add to the password file.
    user: name === undefined ? undefined : { name, password: password.replace(/\r?\n$/, "") },
  });
  await source.checkVersion();
  return source;
}

async function importFromEtcd(context: CommandContext, flags: ImportFlags): Promise<CommandResult> {
  const { timeoutMs } = context.globals;
  const source = await openEtcd(context, flags);
  const cluster = await context.cluster();
  const writer = new KeyWriter(context, cluster.keyValue, flags);
  const copy = new EtcdImport(source, writer, new LeaseCopies(cluster, { timeoutMs }));
  const prefix = new TextEncoder().encode(flags.prefix ?? "");
  const show = (count: number): string => counted(count, "key");
  const count = await source.countKeys(prefixRange(prefix));
  const revisionNotes = await raiseRevision(context, {
    source: source.revision,
    above: flags.above,
  });
  try {
    await withProgress(
      context,
      "importing",
      (progress) => copy.run(prefix, (done) => progress(done, count)),
      show,
    );
  } catch (error) {
    if (writer.importedCount === 0) throw error;
    throw partialImportError(error, {
      what: "the import is incomplete",
      keys: writer.importedCount,
    });
  }
  const { importedCount: keys, expiredCount: expired, window: { failure } } = writer;
  if (failure !== null) {
    throw partialImportError(failure.error, {
      what: `key ${failure.number} was not imported`,
      keys,
    });
  }
  const warnings = [...expiredLeaseNote(expired), ...revisionNotes];
  checkNothingSkipped(context, { writer, warnings });
  const { leaseCount: leases } = copy;
  const copied = `${counted(keys, "key")} and ${counted(leases, "lease")}`;
  return {
    document: { keys, leases, expired, etcdRevision: source.revision },
    text: `imported ${copied}, as of revision ${source.revision}`,
    warnings,
  };
}

function partialImportError(
  error: unknown,
  { what, keys }: { readonly what: string; readonly keys: number },
): CommandFailure {
  const report = toErrorReport(error, { isWrite: true });
  return new CommandFailure(`${what}: ${report.message}`, {
    exit: report.exit,
    applied: keys > 0 ? "unknown" : report.applied,
    why: [...report.why, `imported before the failure: ${counted(keys, "key")}`],
    fix: [
      ...report.fix,
      `then run the import again; ${REPEAT_IS_SAFE}`,
    ],
    isRetryable: report.retryable,
    ...(error instanceof Error ? { cause: error } : {}),
  });
}

function expiredLeaseNote(expired: number): string[] {
  return expired === 0
    ? []
    : [`skipped ${counted(expired, "key")} whose lease expired during the import`];
}

interface ImportEnd extends Partial<Pick<ImportState, "unknownTtlCount" | "isFileIncomplete">> {
  readonly writer: KeyWriter;
  /** The warnings of a successful import, which also apply if keys were skipped. */
  readonly warnings: readonly string[];
}

/** Call this after the whole input was read. */
function checkNothingSkipped(
  context: CommandContext,
  { writer: { conflictCount, importedCount }, warnings, unknownTtlCount = 0, isFileIncomplete }:
    ImportEnd,
): void {
  const why: string[] = [];
  const fix: string[] = [];
  if (conflictCount > 0) {
    why.push(`skipped ${counted(conflictCount, "key")} with another value in the cluster`);
    fix.push("to replace those values, repeat the import with --overwrite");
  }
  if (unknownTtlCount > 0) {
    why.push(`skipped ${counted(unknownTtlCount, "key")} with a lease, which would never expire`);
    fix.push("to copy the leases too: raft import --from-etcd HOST:PORT");
  }
  if (isFileIncomplete) {
    why.push('the export has "more": true, so it lacks keys');
    fix.push("export the keys again without --limit, and import that file");
  }
  if (why.length === 0) return;
  warnings.forEach(context.warn);
  throw new CommandFailure("the import is incomplete", {
    exit: ExitCode.condition,
    applied: importedCount > 0 ? "unknown" : "no",
    why: [...why, `imported ${counted(importedCount, "key")}`],
    fix,
  });
}

function checkComplete({ writer, recordNoun, badRecord }: ImportState): void {
  const { importedCount: appliedCount, window: { failure } } = writer;
  const count = `${counted(appliedCount, "key")} ${appliedCount === 1 ? "was" : "were"} imported`;
  const again = `import the whole file again; ${REPEAT_IS_SAFE}`;
  if (failure !== null) {
    const report = toErrorReport(failure.error, { isWrite: true });
    throw new CommandFailure(
      `${recordNoun} ${failure.number} was not imported: ${report.message}`,
      {
        exit: report.exit,
        applied: appliedCount > 0 ? "unknown" : report.applied,
        why: [...report.why, `${count}; some later ${recordNoun}s may also have been written`],
        fix: [...(failure.error instanceof CommandFailure ? failure.error.fix : []), again],
        isRetryable: report.retryable,
        ...(failure.error instanceof Error ? { cause: failure.error } : {}),
      },
    );
  }
  if (badRecord === null) return;
  throw new CommandFailure(`${recordNoun} ${badRecord.number} cannot be imported`, {
    exit: ExitCode.usage,
    applied: appliedCount > 0 ? "unknown" : "no",
    why: [
      badRecord.fault.message,
      appliedCount === 0 ? "nothing was imported" : `${count} before that ${recordNoun}`,
    ],
    fix: [`fix that ${recordNoun}, then ${again}`],
    cause: badRecord.fault,
  });
}

export const importKeys = declareCommand({
  name: "import",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Import a raft, Consul or etcd export, or a running etcd",
  description: "The input is the output of raft export, consul kv export or etcdctl get --prefix " +
    "'' -w json, or one JSON object that maps keys to strings. This cluster assigns new " +
    "revisions. An import is safe to repeat, and --timeout applies to each put.\n\n" +
    "Without --overwrite, existing keys keep their values and lifetimes, and the exit code is 4 " +
    'if one has another value. It is also 4 if an etcd export has "more": true, or has keys with ' +
    "a lease. Those keys are skipped, because the export has no expiry times. An invalid line " +
    "stops the import with exit code 2, after the earlier keys were written. An etcd export " +
    "without values needs --yes, because it probably comes from --keys-only.\n\n" +
    "In the output of raft export, ttlMs counts from the time of the import. A lease whose id " +
    "was chosen by an etcd client is recreated. Keys of other leases get the remaining time as " +
    "their TTL. Consul sessions and flags are not imported.\n\n" +
    "After an import of etcd keys, an empty store continues at etcd's revision plus 10^9, unless " +
    "it is already far above. Running etcd clients then read their data again. A raise of " +
    "5*10^11 or more needs --above and --yes, because restoring an earlier backup would then " +
    "make revisions go backwards.",
  examples: {
    "raft import all.jsonl": "import a file",
    "consul kv export | raft import": "import all keys from Consul",
    "raft -e old:7238 export | raft -e new:7238 import": "copy keys between clusters",
    "raft import --from-etcd 10.0.0.9:2379": "import all keys and leases from etcd",
  },
  canRunInShell: false,
  arguments: settings({
    file: optional(
      text({ placeholder: "FILE", summary: "The file to import; - is standard input" }),
    ),
  }),
  options: importSettings,
  async run(context, { arguments: { file: named }, options }) {
    if (options.fromEtcd !== undefined) {
      if (named === undefined) return await importFromEtcd(context, options);
      throw new UsageError("Cannot use both FILE and --from-etcd");
    }
    const { above: _above, overwrite: _overwrite, ...etcdFlags } = options;
    if (Object.values(etcdFlags).some((value) => value !== undefined)) {
      throw new UsageError("--prefix and the --etcd-… flags require --from-etcd");
    }
    const file = named ?? "-";
    const result = await sendRecords(context, file, options);
    checkComplete(result);
    const warnings = importNotes(result);
    checkNothingSkipped(context, { ...result, warnings });
    const { writer: { importedCount: keys }, leases, flags } = result;
    return {
      document: { keys, leases, flags },
      text: `imported ${counted(keys, "key")}`,
      warnings,
    };
  },
});
