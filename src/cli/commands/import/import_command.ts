/**
 * `raft import`: puts the keys of an export, or of a running etcd, many at a time.
 *
 * @module
 */
import { splitAddress } from "../../../address.ts";
import {
  address,
  data,
  integer,
  optional,
  settings,
  type SettingValues,
  text,
} from "../../../config/settings.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { REVISION_ABOVE_MAX } from "../../../limits.ts";
import { prefixRange } from "../../../state_machine/key_value/key_range.ts";
import { EtcdImport } from "./etcd_import.ts";
import { EtcdSource } from "./etcd_source.ts";
import { type ImportFile, openImport } from "./import_file.ts";
import { LeaseCopies } from "./lease_copies.ts";
import { PutWindow } from "./put_window.ts";
import { refuseEtcdDirectory } from "../../../storage/directory/etcd_directory.ts";
import { raiseRevision } from "./revision_raise.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { counted } from "../../../counted.ts";
import { reportError } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { standardInputOf } from "../../terminal.ts";

/** What was read of the file. */
interface Import {
  readonly window: PutWindow;
  readonly unit: ImportFile["unit"];
  /** The leases that clients of etcd's API know. */
  readonly copies: LeaseCopies;
  /** Keys that belonged to another lease. */
  leases: number;
  /** Keys that had flags, which are not kept. */
  flags: number;
  /** What became of the revisions; null before the first key. */
  revisionNotes: string[] | null;
  /** What is wrong with a record; nothing was sent of it and of those behind it. */
  badRecord: { readonly number: number; readonly fault: UsageError } | null;
}

/** Sends what the records say, until one is bad or one is not applied. */
async function sendRecords(
  context: CommandContext,
  { file, above }: { readonly file: string; readonly above: number | undefined },
): Promise<Import> {
  const { host, globals: { timeoutMs, yes: areEmptyMeant } } = context;
  const cluster = await context.cluster();
  const { keyValue } = cluster;
  const { files } = await context.runtime();
  const isInput = file === "-";
  if (!isInput) await refuseEtcdDirectory(files, file);
  const pieces = isInput
    ? standardInputOf(host, ["name a file, or give it one: raft import < FILE"])
    : host.files.chunks(file);
  const totalBytes = isInput ? 0 : await files.size(file) ?? 0;
  const { unit, records, revision: source } = await openImport(pieces, { areEmptyMeant });
  const copies = new LeaseCopies(cluster, { timeoutMs });
  const window = new PutWindow();
  const counts = { leases: 0, flags: 0 };
  const result: Import = { window, unit, copies, ...counts, revisionNotes: null, badRecord: null };
  await withProgress(context, "importing", async (progress) => {
    let number = 1;
    try {
      for await (const record of records) {
        number = record.number;
        const { key, value, ttlMs, etcdLease, hadLease, hadFlags } = record.read();
        // Not for a file that is wrong from its first key on.
        result.revisionNotes ??= await raiseRevision(context, { source, above });
        const leaseId = etcdLease && await copies.grantIfPossible(etcdLease.etcdId, {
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
          ? await window.add({ number, key, bytes, send })
          : await copies.put(window, { number, key, value, leaseId });
        if (!isSent) break;
        if (totalBytes > 0) progress(record.endBytes, totalBytes);
      }
      result.revisionNotes ??= await raiseRevision(context, { source, above });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      result.badRecord = { number, fault: error };
    } finally {
      await window.settled();
    }
  });
  return result;
}

/** What could not be kept. */
function notesOf({ unit, copies: { expired }, leases, flags, revisionNotes }: Import): string[] {
  const time = unit === "line"
    ? "and now have the time that was left"
    : "whose time is not in the file: they now stay until they are deleted";
  return [
    ...(leases === 0 ? [] : [`${leases} of them belonged to leases, ${time}`]),
    ...expiredNote(expired),
    ...(flags === 0 ? [] : [`${flags} of them had flags, which are not kept`]),
    ...revisionNotes ?? [],
  ];
}

const importSettings = settings({
  above: optional(integer({
    placeholder: "REVISION",
    summary: "Go on above this revision, also in a store that has keys",
    min: 0,
    max: REVISION_ABOVE_MAX,
  })),
  fromEtcd: optional(address({
    placeholder: "HOST:PORT",
    summary: "Copy from a running etcd, where its clients connect",
  })),
  prefix: optional(data({
    placeholder: "P",
    summary: "With --from-etcd: only keys that begin with this",
  })),
  etcdCa: optional(text({
    placeholder: "FILE",
    summary: "If that etcd uses TLS: the certificate authorities to trust",
  })),
  etcdCert: optional(text({ placeholder: "FILE", summary: "The certificate to show that etcd" })),
  etcdKey: optional(text({ placeholder: "FILE", summary: "The private key of that certificate" })),
  etcdUser: optional(text({
    placeholder: "NAME",
    summary: "If that etcd has users: one who may read the keys",
  })),
  etcdPassword: optional(text({
    placeholder: "FILE",
    summary: "The file with the password of that user",
  })),
});

type EtcdFlags = SettingValues<(typeof importSettings)["shape"]>;

/** Says how to ask an etcd; checks that it is one. */
async function openEtcd({ host }: CommandContext, flags: EtcdFlags): Promise<EtcdSource> {
  const read = async (path: string | undefined): Promise<string | undefined> =>
    path === undefined ? undefined : new TextDecoder().decode(await host.files.read(path));
  const { etcdUser: name, etcdPassword } = flags;
  if ((name === undefined) !== (etcdPassword === undefined)) {
    throw new UsageError("--etcd-user and --etcd-password go together: one of them is missing");
  }
  const [ca, certificate, key, password = ""] = await Promise.all(
    [flags.etcdCa, flags.etcdCert, flags.etcdKey, etcdPassword].map(read),
  );
  const isPlain = (ca ?? certificate ?? key) === undefined;
  const source = new EtcdSource({
    ...splitAddress(flags.fromEtcd!)!,
    tls: isPlain ? undefined : { ca, certificate, key },
    request: (options) => host.requestHttp(options),
    // Editors end a file with a line break, which no password has.
    user: name === undefined ? undefined : { name, password: password.replace(/\r?\n$/, "") },
  });
  await source.check();
  return source;
}

async function importFromEtcd(context: CommandContext, flags: EtcdFlags): Promise<CommandResult> {
  const { timeoutMs } = context.globals;
  const source = await openEtcd(context, flags);
  const copy = new EtcdImport(source, await context.cluster(), { timeoutMs });
  const prefix = new TextEncoder().encode(flags.prefix ?? "");
  const show = (count: number): string => counted(count, "key");
  const count = await source.count(prefixRange(prefix));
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
    if (copy.window.applied === 0) throw error;
    throw endedEarly(error, { what: "the import ended early", keys: copy.window.applied });
  }
  const { applied: keys, failure } = copy.window;
  if (failure !== null) {
    throw endedEarly(failure.error, { what: `key ${failure.number} was not imported`, keys });
  }
  const { leaseCount: leases, expired } = copy;
  const copied = `${counted(keys, "key")} and ${counted(leases, "lease")}`;
  return {
    document: { keys, leases, expired, etcdRevision: source.revision },
    text: `imported ${copied}, as of revision ${source.revision}`,
    notes: [...expiredNote(expired), ...revisionNotes],
  };
}

/** Says what came of a copy that was not completed, and why. */
function endedEarly(
  error: unknown,
  { what, keys }: { readonly what: string; readonly keys: number },
): CommandFailure {
  const report = reportError(error, { isWrite: true });
  return new CommandFailure(`${what}: ${report.message}`, {
    exit: report.exit,
    applied: keys > 0 ? "unknown" : report.applied,
    why: [...report.why, `imported before: ${counted(keys, "key")}`],
    fix: [...report.fix, "then import again: it does no harm, for each put sets the same value"],
    isRetryable: report.retryable,
    ...(error instanceof Error ? { cause: error } : {}),
  });
}

function expiredNote(expired: number): string[] {
  return expired === 0
    ? []
    : [`left out ${counted(expired, "key")}, whose lease has ended meanwhile`];
}

/** Ends the command where not every record was applied. */
function checkComplete({ window, unit, badRecord }: Import): void {
  const { applied, failure } = window;
  const count = `${counted(applied, "key")} ${applied === 1 ? "was" : "were"} imported`;
  const again = "import the whole file again: that does no harm, as each put sets the same value";
  if (failure !== null) {
    const report = reportError(failure.error, { isWrite: true });
    throw new CommandFailure(`${unit} ${failure.number} was not imported: ${report.message}`, {
      exit: report.exit,
      applied: applied > 0 ? "unknown" : report.applied,
      why: [
        ...report.why,
        `${count}; of the ${unit}s behind ${unit} ${failure.number} perhaps some`,
      ],
      fix: [...(failure.error instanceof CommandFailure ? failure.error.fix : []), again],
      isRetryable: report.retryable,
      ...(failure.error instanceof Error ? { cause: failure.error } : {}),
    });
  }
  if (badRecord === null) return;
  throw new CommandFailure(`${unit} ${badRecord.number} cannot be imported`, {
    exit: ExitCode.usage,
    applied: applied > 0 ? "unknown" : "no",
    why: [
      badRecord.fault.message,
      applied === 0 ? "nothing was imported" : `${count}, all from the ${unit}s before`,
    ],
    fix: [`fix that ${unit}, then ${again}`],
    cause: badRecord.fault,
  });
}

/** `raft import` */
export const importKeys = declareCommand({
  name: "import",
  confirms: true,
  isWrite: true,
  summary: "Import keys: an export of raft, consul or etcd, or a running etcd",
  description: "Reads FILE or standard input, and puts each key. Other keys stay as they are, " +
    "and revisions are given by this cluster. The file may be of raft export, of consul kv " +
    "export, of etcdctl get --prefix '' -w json, or one JSON object of keys and texts.\n\nIn a " +
    "file of raft export a key with ttlMs lives that long from now on. A lease whose id a client " +
    "of etcd's API has chosen is created again, for that client to keep alive; the keys of other " +
    "leases get the time that was left. Those of consul and etcd do not say when a key ends: " +
    "such keys stay until they are deleted. The flags of consul are not kept. A list of etcd in " +
    "which no key has a value is refused, as --keys-only prints such lists; --yes imports empty " +
    "values.\n\nA line or key that cannot be read ends the import with exit code 2: those before " +
    "it are imported, those after it are not. The same import may be repeated.\n\nWith " +
    "--from-etcd the keys come from a running etcd, 3.4 or later, all as of one revision. Leases " +
    "keep their ids and the time that is left, so that clients can go on keeping them alive once " +
    "they reach this cluster instead: raft start --etcd.\n\nAn empty store that gets the " +
    "keys of an etcd, running or by a file, goes on 10^9 above its revision and tells earlier " +
    "ones as compacted: so clients that go on running read anew. A store that has keys does so " +
    "only with --above, and forgets its history then. One that is far above already stays as it " +
    "is. A raise by 5*10^11 or more takes --above and --yes: earlier backups would be restored " +
    "to revisions that are too low.\n\n--timeout is the time for each put.",
  examples: {
    "raft import all.jsonl": "from a file",
    "consul kv export | raft import": "all keys of a consul",
    "raft -e old:7238 export | raft -e new:7238 import": "from cluster to cluster",
    "raft import --from-etcd 10.0.0.9:2379": "all keys and leases of an etcd",
  },
  isForShell: false,
  arguments: settings({
    file: optional(text({ placeholder: "FILE", summary: "The export; - is standard input" })),
  }),
  options: importSettings,
  async run(context, { arguments: { file: named }, options }) {
    if (options.fromEtcd !== undefined) {
      if (named === undefined) return await importFromEtcd(context, options);
      throw new UsageError("Cannot use both FILE and --from-etcd");
    }
    const { above, ...ofEtcd } = options;
    if (Object.values(ofEtcd).some((value) => value !== undefined)) {
      throw new UsageError("--prefix and --etcd-… go with --from-etcd, which is not there");
    }
    const file = named ?? "-";
    const result = await sendRecords(context, { file, above });
    checkComplete(result);
    const { window: { applied: keys }, leases, flags } = result;
    return {
      document: { keys, leases, flags },
      text: `imported ${counted(keys, "key")}`,
      notes: notesOf(result),
    };
  },
});
