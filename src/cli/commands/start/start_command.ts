/** `raft start`: sets up logging and the HTTP server, then runs the node (run_node.ts). */
import { errorMessage } from "../../../base/errors.ts";
import { settings } from "../../flags/settings.ts";
import { startSettings } from "../../flags/start_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { RaftMonitor } from "../../../server/library/raft_monitor.ts";
import { createLogtapeLogger, LogOutput, type LogtapeLogger } from "../../output/logtape_logger.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { checkFileAccess } from "../../../core/storage/directory/foreign_files.ts";
import { directoryLockHolder } from "../../../server/inspection/directory_contents.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { readConfigurationFile } from "../../settings/read_configuration.ts";
import { type ConfigurationFile, resolveSettings } from "../../settings/resolve_settings.ts";
import { dataPathOf, hasFixedId, type StartValues } from "./node_plan.ts";
import { styleFor } from "../../format/style.ts";
import { readTextFile } from "../../read_text_file.ts";
import { hasCertificateFlag, secretSourceOf, tlsFilesOf } from "../../tls_flags.ts";
import { isTextLog, runNode } from "./run_node.ts";

/** The time allowed to flush responses and log lines after the node has stopped. */
const FLUSH_TIMEOUT_MS = 2_000;

function createLogger(context: CommandContext, values: StartValues): LogtapeLogger {
  const { standardError, environment } = context.host;
  const { isColored } = styleFor(standardError, { color: context.globals.color, environment });
  const output = new LogOutput({
    write: (line) => standardError.write(line),
    onLinesDropped: (count) =>
      logger.warn("Log lines were dropped because standard error was not being read", {
        event: "log_lines_dropped",
        count,
      }),
  });
  const logger = createLogtapeLogger({
    level: values.logLevel,
    format: isTextLog(context, values) ? "text" : "json",
    isColored,
    write: (line) => output.write(line),
  });
  return logger;
}

/**
 * Removes the ready file of an earlier run, unless a running node still holds the data directory.
 */
async function clearReadyFile(context: CommandContext, values: StartValues): Promise<void> {
  if (values.readyFile === undefined) return;
  if (await directoryLockHolder(await context.runtime(), dataPathOf(values)) !== null) return;
  await context.host.files.remove(values.readyFile);
}

function warnOfDuplicateKeys(logger: LogtapeLogger, file: ConfigurationFile | null): void {
  if (file === null) return;
  for (const { key, previousLine, line } of file.duplicates) {
    logger.warn(
      "Duplicate key in the configuration file: it is set twice, and the last value is used",
      {
        event: "config_key_repeated",
        path: file.path,
        setting: key,
        lines: [previousLine, line].join(", "),
      },
    );
  }
}

/** The container image sets the variables of these settings, so a user may not know of them. */
const SET_BY_IMAGE: readonly string[] = ["data", "listen"];

function warnOfOverriddenFile(context: CommandContext, logger: LogtapeLogger): void {
  for (const { field, raw: used, source } of context.resolvedWith(startSettings)) {
    if (source !== "environment" || !SET_BY_IMAGE.includes(field.fileKey)) continue;
    const ignored = context.configurationFile?.values[field.fileKey];
    if (ignored === undefined || ignored === used) continue;
    logger.warn(
      `${field.environment} overrides "${field.fileKey}" in the configuration file. To use the ` +
        "file's value, set the variable to an empty string",
      { event: "config_overridden", used: String(used), ignored: String(ignored) },
    );
  }
}

async function reloadLogLevel(context: CommandContext, logger: LogtapeLogger): Promise<void> {
  const { host, configurationFile } = context;
  if (configurationFile === null) {
    logger.info("SIGHUP: no configuration file to reload", { event: "config_not_reloaded" });
    return;
  }
  try {
    const file = await readConfigurationFile(host.files, configurationFile.path);
    warnOfDuplicateKeys(logger, file);
    const { logLevel } = startSettings.shape;
    // A level in the file overrides the flag and the variable, which cannot change at run time.
    const start = context.resolvedWith(startSettings).find(({ field }) =>
      field.key === "logLevel"
    )!;
    const keepsLevel = start.source !== "file" && file.values["logLevel"] === undefined;
    const flags = keepsLevel ? { logLevel: start.raw } : {};
    const values = resolveSettings(settings({ logLevel }), { flags, environment: {}, file });
    logger.setLevel(values.logLevel);
    logger.info("SIGHUP: reloaded the log level", {
      event: "config_reloaded",
      logLevel: values.logLevel,
    });
  } catch (error) {
    const reason = errorMessage(error);
    logger.error("SIGHUP: cannot reload the configuration file", {
      event: "config_reload_failed",
      reason,
    });
  }
}

/** Returns undefined without `--http`. */
async function openMonitor(
  { host, globals, runtime }: CommandContext,
  { values, logger }: { readonly values: StartValues; readonly logger: LogtapeLogger },
): Promise<RaftMonitor | undefined> {
  const { http: listen, httpTls, httpToken: path, httpData: data, insecure } = values;
  if (data && (listen === undefined || path === undefined)) {
    throw new UsageError("Cannot use --http-data without --http and --http-token");
  }
  if (listen === undefined) {
    if (httpTls) throw new UsageError("Cannot use --http-tls without --http");
    return undefined;
  }
  const tls = httpTls ? tlsFilesOf(globals) : undefined;
  if (httpTls && tls === undefined) {
    throw new UsageError("Cannot use --http-tls without a cluster secret or --tls-dir DIR");
  }
  return await RaftMonitor.open({
    runtime: await runtime(),
    listen,
    tls,
    insecure,
    allowedHosts: values.apiAllowHost,
    data,
    logger,
    usage: () => host.usage(),
    ...(path !== undefined && {
      token: () => readTextFile(host.files, path),
      tokenName: `"${path}"`,
    }),
  });
}

/**
 * With `--stop-with-input`, the parent process controls the node through standard input, and
 * `stopRequested` resolves when that input closes.
 */
async function createNodeRuntime(
  { host, runtime }: CommandContext,
  { stopWithInput }: StartValues,
): Promise<{ readonly runtime: Runtime; readonly stopRequested?: Promise<void> }> {
  if (!stopWithInput) return { runtime: await runtime() };
  const { attachParent: heedParent } = await import("../demo/control_channel.ts");
  return heedParent(host.standardInput, await runtime());
}

/** A client prefers the certificate, but a node that guessed wrongly would be cut off from its peers. */
function checkOneCredential({ globals }: CommandContext): void {
  if (secretSourceOf(globals) === undefined || !hasCertificateFlag(globals)) return;
  throw new UsageError("Cannot start a node with both a cluster secret and certificate files", {
    fix: [
      "to use the secret, remove --tls-dir, --tls-ca, --tls-cert, --tls-key and their variables",
      "to use the certificates, unset RAFT_SECRET and RAFT_SECRET_FILE, and remove --secret-file",
    ],
  });
}

export const start = declareCommand({
  name: "start",
  summary: "Run a node",
  description: "On the first start, choose how the cluster forms with --bootstrap, --peers or " +
    "--join. Later starts need none of these flags, because the data directory records the " +
    "cluster and the node's address. With --find, you instead run the same command on every " +
    "machine. A node id is permanently tied to its data directory.\n\n" +
    "If the flags list nodes of another cluster, the node reports that and stays in its own " +
    "cluster. A single-node cluster that has never stored a key exits with code 8 instead.\n\n" +
    "On a network address, a node needs the cluster's secret from raft secret new. The examples " +
    "expect it in RAFT_SECRET.\n\n" +
    "SIGTERM or Ctrl-C stops the node cleanly. A second signal stops it immediately.",
  examples: {
    "raft start --id 1 --bootstrap": "a single-node cluster",
    "raft start --id 1 --peers 1=10.0.0.1:7238,2=10.0.0.2:7238,3=10.0.0.3:7238":
      "the first of three nodes; use --id 2 and --id 3 on the others",
    "raft start --id 4 --listen 10.0.0.4:7238 --join 10.0.0.1:7238,10.0.0.2:7238":
      "add a fourth node to a running cluster",
    "raft start --id 3 --witness --listen 10.0.0.3:7238 --join 10.0.0.1:7238":
      "add a witness to two servers",
    "raft start --find raft.example --voters 3 --self-repair":
      "on every machine: find the others by DNS, keep 3 voters, and repair corrupt data",
    "raft start --find raft.example --voters 3 --backup /mnt/backups --restore latest --new":
      "take backups; if all nodes are empty, restore the latest, or start empty if none exists",
    "raft start --id 1 --bootstrap --cluster drill --backup /mnt/backups --restore-from prod":
      "a restore drill with the latest backup of the cluster prod, which can keep running",
    "raft start --id 1": "restart after a stop or a crash",
    "raft start --id 1 --bootstrap --store sql --api 127.0.0.1:8238":
      "a SQLite database, for raft sql and libSQL clients",
    "raft start --id 1 --bootstrap --state-machine counter.ts":
      "a custom state machine, for raft propose and raft query",
  },
  canRunInShell: false,
  hasNoFields: true,
  options: startSettings,
  async run(context, { options: values }) {
    hasFixedId(values);
    checkOneCredential(context);
    const logger = createLogger(context, values);
    warnOfDuplicateKeys(logger, context.configurationFile);
    warnOfOverriddenFile(context, logger);
    // Check all permissions first, because reading would report only the first inaccessible file.
    await checkFileAccess((await context.runtime()).files, dataPathOf(values));
    await clearReadyFile(context, values);
    // Start the HTTP server first, so that it responds while the node is still starting.
    const monitor = await openMonitor(context, { values, logger });
    // An operator may send SIGHUP after renewing a certificate that the node is waiting for. An
    // unhandled SIGHUP would kill the process.
    const release = context.host.onSignal("SIGHUP", () => void reloadLogLevel(context, logger), {
      evenIfIgnored: true,
    });
    try {
      const run = { values, logger, monitor, ...await createNodeRuntime(context, values) };
      const nodeId = await runNode(context, run);
      return { document: { nodeId, stopped: true }, isPrinted: true };
    } finally {
      // Force an exit even if the node stopped by itself, because a supervisor reacts only to an
      // exit.
      context.host.exitWithin(FLUSH_TIMEOUT_MS);
      await monitor?.close();
      release();
    }
  },
});
