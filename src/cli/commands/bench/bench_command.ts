/**
 * The `raft bench` command. It measures a cluster's throughput and latency, and can verify that no
 * acknowledged write was lost. load_generator.ts generates the load.
 *
 * @module
 */
import {
  byteCount,
  choice,
  duration,
  integer,
  optional,
  settings,
  type SettingValues,
  text,
  toggle,
} from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted, isOrAre } from "../../../base/text/counted.ts";
import { VALUE_BYTES_MAX } from "../../../base/limits.ts";
import { AcknowledgedRecorder, findLostWrites, parseAcknowledged } from "./acknowledged_writes.ts";
import { benchKey, commonPrefix, KeyPicker, PreloadedKeys } from "./bench_keys.ts";
import { commandHint } from "../../line/suggested_command.ts";
import { BenchTarget } from "./bench_target.ts";
import { generateLoad, loadDocument, type LoadReport, type LoadSlot } from "./load_generator.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readTextFile } from "../../read_text_file.ts";
import { onStopSignals } from "../../terminal.ts";

const operations = ["put", "get", "mixed"] as const;
type Operation = (typeof operations)[number];

const IN_FLIGHT_MAX = 65_536;
const CLIENTS_MAX = 1_024;
const KEYS_MAX = 10 ** 9;
const RATE_MAX = 10 ** 6;
const COUNT_MAX = 10 ** 9;
const LOST_SHOWN_MAX = 10;

const options = settings({
  clients: integer({
    placeholder: "N",
    summary: "Number of clients, each with its own connections",
    min: 1,
    max: CLIENTS_MAX,
    defaultText: "8",
  }),
  inFlight: integer({
    placeholder: "N",
    summary: "Concurrent operations, in total over all clients",
    min: 1,
    max: IN_FLIGHT_MAX,
    defaultText: "64",
  }),
  valueBytes: byteCount({
    flag: "size",
    summary: "Size of each value in bytes",
    max: VALUE_BYTES_MAX,
    defaultText: "128",
  }),
  keys: integer({
    placeholder: "N",
    summary: "Number of distinct keys; each key is 16 bytes",
    min: 1,
    max: KEYS_MAX,
    defaultText: "10000",
  }),
  durationMs: duration({
    flag: "for",
    summary: "How long to measure",
    defaultText: "10s",
    min: 1,
  }),
  warmUpMs: duration({
    flag: "warm-up",
    summary: "How long to run the load before measuring",
    defaultText: "0s",
  }),
  count: optional(integer({
    placeholder: "N",
    summary: "Stop early after this many operations",
    min: 1,
    max: COUNT_MAX,
  })),
  rate: optional(integer({
    placeholder: "OPS",
    summary: "Start this many operations per second, and measure latency from each scheduled " +
      "start; by default, each response starts the next operation",
    min: 1,
    max: RATE_MAX,
  })),
  acknowledged: optional(text({
    placeholder: "FILE",
    summary: "Append a KEY INDEX line to this file for each acknowledged write",
  })),
  verify: optional(text({
    placeholder: "FILE",
    summary: "Instead of measuring, check that every write in an --acknowledged file still exists",
  })),
  skipPreload: toggle({ summary: "For get: do not write the keys first" }),
});

type BenchOptions = SettingValues<(typeof options)["shape"]>;

function keyText(keyNumber: number): string {
  return new TextDecoder().decode(benchKey(keyNumber));
}

function operationStarter(
  operation: Operation,
  target: BenchTarget,
  picker: KeyPicker,
): (slot: LoadSlot) => void {
  switch (operation) {
    case "put":
      return (slot) => target.put(picker.next(), slot);
    case "get":
      return (slot) => target.get(picker.next(), slot);
    case "mixed": {
      let isRead = false;
      return (slot) => {
        isRead = !isRead;
        if (isRead) target.get(picker.next(), slot);
        else target.put(picker.next(), slot);
      };
    }
  }
}

function progressLine({ seconds, operations, errors, histogram }: LoadReport): string {
  const rate = Math.round(operations / seconds).toLocaleString("en");
  const millis = (histogram.percentile(99) / 1000).toFixed(1);
  const failed = errors === 0 ? "" : `, ${counted(errors, "error")}`;
  return `  ${Math.round(seconds)}s  ${rate} ops/s  p99 ${millis}ms${failed}`;
}

function cleanupCommandHint(context: CommandContext, { keys }: BenchOptions): string {
  return commandHint(context, [`del --prefix ${commonPrefix(keys)}`]);
}

function benchmarkResult(
  operation: Operation,
  values: BenchOptions & { readonly cleanUp: string },
  report: LoadReport,
): CommandResult {
  const { operations, errors, firstError } = report;
  if (operations === 0 && firstError !== null) throw firstError;
  const document = loadDocument({ operation, ...values }, report);
  const millis = (micros: number): string => `${(micros / 1000).toFixed(2)}ms`;
  const { unstarted = 0 } = document;
  const lines = [
    `${operation}: ${document.opsPerSecond.toLocaleString("en")} ops/s ` +
    `(${operations.toLocaleString("en")} in ${document.seconds}s, ` +
    `${values.inFlight} in flight, ${counted(values.clients, "client")}, values of ` +
    `${counted(values.valueBytes, "byte")})`,
    `latency: p50 ${millis(document.p50Micros)}, p95 ${millis(document.p95Micros)}, ` +
    `p99 ${millis(document.p99Micros)}, p99.9 ${millis(document.p999Micros)}, ` +
    `max ${millis(document.maxMicros)}`,
    ...(unstarted === 0 ? [] : [
      `not started: ${unstarted.toLocaleString("en")}, because the --in-flight limit of ` +
      `${values.inFlight} was reached`,
    ]),
  ];
  const notes = operation === "get" || operations === 0 ? [] : [
    `the benchmark left up to ${counted(values.keys, "key")} in the cluster, starting at ` +
    `${keyText(0)}`,
    `to delete them: ${values.cleanUp}`,
  ];
  const measured = { document: { ...document }, text: lines, notes };
  if (firstError === null) return measured;
  const { exit, fix } = toErrorReport(firstError);
  return {
    ...measured,
    exit,
    warnings: [
      `failed: ${errors} of ${counted(operations + errors, "operation")}; first error: ` +
      `${firstError.message}`,
      ...fix.map((step) => `fix: ${step}`),
    ],
  };
}

async function runBenchmark(
  context: CommandContext,
  operation: Operation,
  values: BenchOptions,
): Promise<CommandResult> {
  const { globals, host } = context;
  const runtime = await context.runtime();
  const recorder = values.acknowledged === undefined
    ? null
    : new AcknowledgedRecorder(host.files.openAppend(values.acknowledged), runtime.clock);
  const target = new BenchTarget(runtime, {
    ...context.connection,
    clients: Math.min(values.clients, values.inFlight),
    timeoutMs: globals.timeoutMs,
    consistency: globals.consistency.level,
    maxAgeMs: globals.consistency.maxAgeMs,
    valueBytes: values.valueBytes,
    onAcknowledged: recorder === null
      ? null
      : (keyNumber, index) => recorder.record(keyText(keyNumber), index),
  });
  const picker = new KeyPicker(values.keys, runtime.random.uint32());
  const stopping = new AbortController();
  const { signal } = stopping;
  const release = onStopSignals(context, () => stopping.abort());
  const { timeoutMs } = globals;
  let ownKeys: PreloadedKeys | null = null;
  try {
    // Wait through the command's own client, because that client shows the reason for the wait.
    await (await context.cluster()).leader({ timeoutMs });
    await target.connect();
    if (operation === "get" && !values.skipPreload) {
      const { keyValue } = await context.cluster();
      ownKeys = new PreloadedKeys({ keyValue, timeoutMs, signal });
      context.verbose(`writing ${counted(values.keys, "key")} first`);
      await ownKeys.write({ count: values.keys, valueBytes: values.valueBytes });
    }
    const report = await generateLoad({
      clock: runtime.clock,
      startOperation: operationStarter(operation, target, picker),
      inFlight: values.inFlight,
      warmUpMs: values.warmUpMs,
      durationMs: values.durationMs,
      ...(values.count === undefined ? {} : { operationsMax: values.count }),
      rate: values.rate ?? null,
      signal,
      onWarmedUp: () => context.info("measuring"),
      ...(host.standardError.isTerminal
        ? { onSecond: (sofar: LoadReport) => context.info(progressLine(sofar)) }
        : {}),
    });
    return benchmarkResult(
      operation,
      { ...values, cleanUp: cleanupCommandHint(context, values) },
      report,
    );
  } finally {
    await ownKeys?.remove().catch(() => {
      const cleanupHint = cleanupCommandHint(context, values);
      context.info(`some benchmark keys were not deleted; to delete them: ${cleanupHint}`);
    });
    release();
    target.close();
    recorder?.close();
  }
}

async function verifyAcknowledgedWrites(
  context: CommandContext,
  path: string,
  inFlight: number,
): Promise<CommandResult> {
  const content = await readTextFile(context.host.files, path);
  const acknowledged = parseAcknowledged(path, content);
  const { keyValue } = await context.cluster();
  const { timeoutMs } = context.globals;
  const lost = await findLostWrites(keyValue, acknowledged, { inFlight, timeoutMs });
  if (lost.length > 0) {
    const writes = counted(lost.length, "acknowledged write");
    throw new CommandFailure(`${writes} ${isOrAre(lost.length)} lost`, {
      exit: ExitCode.failed,
      applied: "yes",
      why: lost.slice(0, LOST_SHOWN_MAX).map(({ key, acknowledgedIndex, revision }) =>
        `${key}: acknowledged at index ${acknowledgedIndex}, but the key has revision ${revision}`
      ),
      fix: ["this should never happen: please report it, and include the logs of the nodes"],
    });
  }
  const document = { operation: "verify", keys: acknowledged.size, lost: 0 };
  const text = acknowledged.size === 1
    ? "verified: the only acknowledged key exists"
    : `verified: all ${acknowledged.size} acknowledged keys exist`;
  return { document, text };
}

export const bench = declareCommand({
  name: "bench",
  summary: "Measure the throughput and latency of puts or gets",
  description: "A put counts once it is durable on a majority of the voters. The mixed workload " +
    "is half puts and half gets. Operations that are in flight at the end do not count, unless " +
    "you set --rate. --timeout applies to each operation, and Ctrl-C prints the results so " +
    "far.\n\n" +
    "The get workload writes its keys first, and afterwards deletes those that it created. The " +
    "put workload leaves its keys, and prints the command that deletes them. If operations fail, " +
    "the exit code is that of the first failure.",
  examples: {
    "raft bench put --for 5s":
      "measure writes for 5 seconds, by default 64 at a time from 8 clients",
    "raft bench get --in-flight 1000": "measure read throughput with 1000 concurrent reads",
    "raft bench put --rate 2000 -o json":
      "measure latency at 2000 writes per second, and print JSON",
    "raft bench put --acknowledged a.txt": "record each acknowledged write in a.txt",
    "raft bench get --verify a.txt":
      "check that the writes in a.txt still exist, for example after a crash",
  },
  arguments: settings({
    operation: choice(operations, { summary: "The workload to measure" }),
  }),
  options,
  run(context, { arguments: { operation }, options: values }) {
    if (values.verify !== undefined) {
      return verifyAcknowledgedWrites(context, values.verify, values.inFlight);
    }
    if (values.acknowledged !== undefined && operation === "get") {
      throw new UsageError("Cannot use --acknowledged with get: the flag records only writes");
    }
    return runBenchmark(context, operation, values);
  },
});
