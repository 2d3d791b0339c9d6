/**
 * `raft propose` and `raft query`, the commands for custom state machines. Requests and results are
 * opaque bytes.
 */
import { orElse } from "../../base/or_else.ts";
import { data, optional, settings, toggle } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { ENTRY_BYTES_MAX } from "../../base/limits.ts";
import { toText } from "../../base/text/escaped_text.ts";
import { decodeKvResult } from "../../wire/key_value/kv_codec.ts";
import { failureKindOf } from "../../wire/messages/typed_failure.ts";
import { type CommandContext, type CommandInput, declareCommand } from "../command.ts";
import { ExitCode } from "../errors/exit_codes.ts";
import { readOptions, requestIdSetting, writeOptions } from "../key_value_requests.ts";
import { readValue, valueSettings } from "../value_argument.ts";

function resultFields(bytes: Uint8Array) {
  const text = toText(bytes);
  return text === null ? { result: bytes.toBase64(), encoding: "base64" } : { result: text };
}

function isKeyValueRefusal(response: Uint8Array): boolean {
  return orElse(() => decodeKvResult(response).type === "invalid", false);
}

/** Throws if the cluster runs the key-value store, whose raw result would be unreadable. */
function requireCustomMachine(response: Uint8Array): void {
  if (!isKeyValueRefusal(response)) return;
  throw new UsageError(
    "This cluster runs the key-value store: propose and query require a custom state machine",
    {
      fix: [
        "use the key-value commands, such as raft put and raft get; see raft help",
        "to run a custom state machine: raft start --state-machine FILE",
      ],
    },
  );
}

/** A response in another format than the typed one is a success. */
function typedExitCode(response: Uint8Array): ExitCode {
  const kind = failureKindOf(response);
  if (kind === null) return ExitCode.ok;
  return kind === "error" ? ExitCode.condition : ExitCode.usage;
}

function bytesArgument(summary: string) {
  return settings({ bytes: optional(data({ placeholder: "BYTES", summary })) });
}

const requestSettings = {
  ...valueSettings("BYTES"),
  fail: toggle({ summary: "No effect: a typed failure always sets the exit code", isHidden: true }),
};

type RequestInput = CommandInput<ReturnType<typeof bytesArgument>["shape"], typeof requestSettings>;

function readRequest(
  context: CommandContext,
  command: string,
  input: RequestInput,
): Promise<Uint8Array> {
  const { arguments: { bytes }, options: { file, literal }, followsDashes = false } = input;
  return readValue(context, {
    command,
    placeholder: "BYTES",
    argument: bytes,
    followsDashes,
    file,
    literal,
    bytesMax: ENTRY_BYTES_MAX,
  });
}

export const propose = declareCommand({
  name: "propose",
  isWrite: true,
  summary: "Send a command to a custom state machine",
  description: "Prints the result of the command. If the output is piped, it is exactly the " +
    "result's bytes. The exit code is 4 if a typed handler throws, and 2 if the command is " +
    "invalid. After exit code 7, repeat the command with the --request-id from the error message.",
  examples: {
    "raft propose 5": "send the text 5",
    "raft propose --file order.json && ship": "send a file, and stop if the handler throws",
    "encode order | raft propose - | decode":
      "read the command from standard input, and pipe the result",
  },
  arguments: bytesArgument("The command; - reads standard input"),
  options: settings({ ...requestSettings, requestId: requestIdSetting() }),
  async run(context, input) {
    const command = await readRequest(context, "propose", input);
    const cluster = await context.cluster();
    const { result, index, term, duplicate } = await cluster.propose(
      command,
      writeOptions(context, input.options.requestId),
    );
    requireCustomMachine(result);
    const exit = typedExitCode(result);
    return { document: { ...resultFields(result), index, term, duplicate }, text: result, exit };
  },
});

export const query = declareCommand({
  name: "query",
  summary: "Send a read-only query to a custom state machine",
  description: "Prints the result of the query. If the output is piped, it is exactly the " +
    "result's bytes. The exit code is 4 if a typed handler throws, and 2 if the query is invalid.",
  examples: {
    "raft query total": "send the text total",
    "raft query '' --consistency stale": "an empty query, served by any node",
  },
  arguments: bytesArgument("The query; - reads standard input"),
  options: settings(requestSettings),
  async run(context, input) {
    const request = await readRequest(context, "query", input);
    const cluster = await context.cluster();
    const response = await cluster.query(request, readOptions(context));
    const { result, servedBy, index, ageMs } = response;
    requireCustomMachine(result);
    const isStale = context.globals.consistency.level === "stale";
    const document = {
      ...resultFields(result),
      servedBy,
      index,
      ...(isStale ? { ageMs } : {}),
    };
    const exit = typedExitCode(result);
    return { document, text: result, exit };
  },
});
