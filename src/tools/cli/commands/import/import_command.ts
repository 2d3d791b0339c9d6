/**
 * `raft import`: writes the keys from an export file or a running etcd into the cluster, with many
 * puts in flight.
 *
 * @module
 */
import { splitAddress } from "../../../../base/address.ts";
import {
  address,
  data,
  integer,
  optional,
  settings,
  type SettingValues,
  text,
} from "../../../../core/config/settings.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { decodeLeniently } from "../../../../base/decode_text.ts";
import { REVISION_ABOVE_MAX } from "../../../../base/limits.ts";
import { prefixRange } from "../../../../client/key_value/key_range.ts";
import { EtcdImport } from "./etcd_import.ts";
import { EtcdSource } from "./etcd_source.ts";
import { type ImportFile, openImport } from "./import_file.ts";
import { LeaseCopies } from "./lease_copies.ts";
import { PutWindow } from "./put_window.ts";
import { refuseEtcdDirectory } from "../../../../core/storage/directory/etcd_directory.ts";
import { raiseRevision } from "./revision_raise.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { counted } from "../../../../base/counted.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { readTextFile } from "../../read_text_file.ts";
import { requireStandardInput } from "../../terminal.ts";

interface ImportState {
  readonly window: PutWindow;
  readonly recordNoun: ImportFile["recordNoun"];
  /** Recreates the leases whose ids were chosen by etcd clients. */
  readonly leaseCopies: LeaseCopies;
  /** Number of keys whose lease was not recreated. */
  leases: number;
  /** Number of keys whose Consul flags were dropped. */
  flags: number;
  /** Null until `raiseRevision` has run. */
  revisionNotes: string[] | null;
  /** The first invalid record. That record and all later ones were not sent. */
  badRecord: { readonly number: number; readonly fault: UsageError } | null;
}

/** Stops at the first invalid record or failed put. */
async function sendRecords(
  context: CommandContext,
  { file, above }: { readonly file: string; readonly above: number | undefined },
): Promise<ImportState> {
  const { host, globals: { timeoutMs, yes: allowEmpty } } = context;
  const cluster = await context.cluster();
  const { keyValue } = cluster;
  const { files } = await context.runtime();
  const isInput = file === "-";
  if (!isInput) await refuseEtcdDirectory(files, file);
  const chunks = isInput
    ? requireStandardInput(host, [
      "pass a file name, or redirect standard input: raft import < FILE",
    ])
    : host.files.chunks(file);
  const totalBytes = isInput ? 0 : await files.size(file) ?? 0;
  const { recordNoun, records, revision: source } = await openImport(chunks, { allowEmpty });
  const leaseCopies = new LeaseCopies(cluster, { timeoutMs });
  const window = new PutWindow();
  const counts = { leases: 0, flags: 0 };
  const result: ImportState = {
    window,
    recordNoun,
    leaseCopies,
    ...counts,
    revisionNotes: null,
    badRecord: null,
  };
  await withProgress(context, "importing", async (progress) => {
    let number = 1;
    try {
      for await (const record of records) {
        number = record.number;
        const { key, value, ttlMs, etcdLease, hadLease, hadFlags } = record.parse();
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
        const lifetime = ttlMs === null ? {} : { lifetime: { type: "ttl" as const, ttlMs } };
        const send = () => keyValue.put(key, value, { timeoutMs, ...lifetime });
        const bytes = key.length + value.length;
        const isSent = leaseId === null
          ? await window.add({ recordNumber: number, key, bytes, send })
          : await leaseCopies.put(window, { recordNumber: number, key, value, leaseId });
        if (!isSent) break;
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
  return result;
}

function importNotes(
  { recordNoun, leaseCopies: { expiredKeyCount }, leases, flags, revisionNotes }: ImportState,
): string[] {
  const time = recordNoun === "line"
    ? "and now have a TTL equal to the remaining lease time"
    : "whose TTL is not in the file: these keys no longer expire";
  return [
    ...(leases === 0 ? [] : [`${leases} of the keys belonged to leases, ${time}`]),
    ...expiredLeaseNote(expiredKeyCount),
    ...(flags === 0 ? [] : [`${flags} of the keys had Consul flags, which were not imported`]),
    ...revisionNotes ?? [],
  ];
}

const importSettings = settings({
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

type EtcdFlags = SettingValues<(typeof importSettings)["shape"]>;

async function openEtcd({ host }: CommandContext, flags: EtcdFlags): Promise<EtcdSource> {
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

async function importFromEtcd(context: CommandContext, flags: EtcdFlags): Promise<CommandResult> {
  const { timeoutMs } = context.globals;
  const source = await openEtcd(context, flags);
  const copy = new EtcdImport(source, await context.cluster(), { timeoutMs });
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
    if (copy.putWindow.appliedCount === 0) throw error;
    throw partialImportError(error, {
      what: "the import is incomplete",
      keys: copy.putWindow.appliedCount,
    });
  }
  const { appliedCount: keys, failure } = copy.putWindow;
  if (failure !== null) {
    throw partialImportError(failure.error, {
      what: `key ${failure.number} was not imported`,
      keys,
    });
  }
  const { leaseCount: leases, expiredKeyCount: expired } = copy;
  const copied = `${counted(keys, "key")} and ${counted(leases, "lease")}`;
  return {
    document: { keys, leases, expired, etcdRevision: source.revision },
    text: `imported ${copied}, as of revision ${source.revision}`,
    warnings: [...expiredLeaseNote(expired), ...revisionNotes],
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
      "then run the import again; this is safe, because it writes the same values",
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

function checkComplete({ window, recordNoun, badRecord }: ImportState): void {
  const { appliedCount, failure } = window;
  const count = `${counted(appliedCount, "key")} ${appliedCount === 1 ? "was" : "were"} imported`;
  const again = "import the whole file again; this is safe, because it writes the same values";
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
  description: "Reads FILE or standard input, and writes each key. Other keys are unchanged, and " +
    "this cluster assigns new revisions. The input can be the output of raft export, consul kv " +
    "export or etcdctl get --prefix '' -w json, or one JSON object that maps keys to strings.\n\n" +
    "In a raft export, a key's ttlMs counts from the time of the import. A lease whose id was " +
    "chosen by an etcd client is recreated, so that the client can keep it alive. Keys of " +
    "other leases get the remaining lease time as their TTL. Consul and etcd exports contain " +
    "no expiry times, so their keys never expire. Consul flags are not imported. An etcd " +
    "export in which no key has a value is rejected, because it probably comes from " +
    "--keys-only; add --yes to import the empty values.\n\n" +
    "An invalid line or key stops the import with exit code 2. Earlier keys are imported, and " +
    "later keys are not. An import is safe to repeat.\n\n" +
    "--from-etcd copies the keys of a running etcd, version 3.4 or later, at a single " +
    "revision. Leases keep their ids and remaining time, so clients can keep them alive after " +
    "switching to this cluster: see raft start --etcd.\n\n" +
    "If etcd keys are imported into an empty store, from a server or a file, this cluster " +
    "continues at etcd's revision plus 10^9. Running etcd clients then see their old revisions " +
    "as compacted, and read their data again. If this cluster's revision is already far above " +
    "etcd's, it stays unchanged.\n\nIf the store already has keys, the revision is raised only " +
    "with --above, which discards the key history. A raise of 5*10^11 or more needs both " +
    "--above and --yes, because restoring an earlier backup would then make revisions go " +
    "backwards.\n\n" +
    "--timeout applies to each put.",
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
    const { above, ...etcdFlags } = options;
    if (Object.values(etcdFlags).some((value) => value !== undefined)) {
      throw new UsageError("--prefix and the --etcd-… flags require --from-etcd");
    }
    const file = named ?? "-";
    const result = await sendRecords(context, { file, above });
    checkComplete(result);
    const { window: { appliedCount: keys }, leases, flags } = result;
    return {
      document: { keys, leases, flags },
      text: `imported ${counted(keys, "key")}`,
      warnings: importNotes(result),
    };
  },
});
