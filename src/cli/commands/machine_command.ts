/**
 * The commands for any state machine: `propose` has a command applied, `query` has a question
 * answered. Both are bytes, and so are the answers.
 *
 * @module
 */
import { data, settings, toggle } from "../../config/settings.ts";
import { UsageError } from "../../config/usage_error.ts";
import { ENTRY_BYTES_MAX } from "../../limits.ts";
import { toText } from "../../runtime/escaped_text.ts";
import { decodeKvResult } from "../../wire/messages/kv_codec.ts";
import { toBase64 } from "../../runtime/base64.ts";
import { declareCommand } from "../command.ts";
import { readOptions, requestIdSetting, writeOptions } from "../key_value_requests.ts";
import { readValue } from "../value_argument.ts";

/** What a machine answered, in a document: text, or base64 with `encoding`. */
function resultFields(bytes: Uint8Array) {
  const text = toText(bytes);
  return text === null ? { result: toBase64(bytes), encoding: "base64" } : { result: text };
}

/** Whether the key-value store says that it does not understand. */
function isKeyValueRefusal(answer: Uint8Array): boolean {
  try {
    return decodeKvResult(answer).type === "invalid";
  } catch {
    return false;
  }
}

/** Its answer is bytes that only its own commands can read. */
function checkMachine(answer: Uint8Array): void {
  if (!isKeyValueRefusal(answer)) return;
  throw new UsageError("This cluster runs the key-value store: propose and query are for others", {
    fix: [
      "use its commands: raft put, raft get and others, see raft help",
      "for a state machine of your own: raft start --state-machine FILE",
    ],
  });
}

/** The argument of both. */
function bytesArgument(summary: string) {
  return settings({ bytes: data({ placeholder: "BYTES", summary }) });
}

const literal = toggle({
  summary: "Take BYTES as they are, even if they are - or begin with @",
});

/** `raft propose BYTES` */
export const propose = declareCommand({
  name: "propose",
  isWrite: true,
  summary: "Send a command to the state machine",
  description: "For the state machine that raft start --state-machine runs. Prints what it " +
    "answered: piped, exactly those bytes.\n\n" +
    "If the answer is lost (exit code 7), repeat the command with the --request-id that the " +
    "message prints: it is never applied twice.",
  examples: {
    "raft propose 5": "the bytes of a text",
    "raft propose @order.json": "from a file",
    "encode order | raft propose - | decode": "from standard input, the answer byte for byte",
  },
  arguments: bytesArgument("The command; - is standard input, @FILE a file"),
  options: settings({ literal, requestId: requestIdSetting() }),
  async run(context, { arguments: { bytes }, options }) {
    const command = await readValue(context, bytes, {
      command: "propose",
      isLiteral: options.literal,
      bytesMax: ENTRY_BYTES_MAX,
    });
    const cluster = await context.cluster();
    const { result, index, term, duplicate } = await cluster.propose(
      command,
      await writeOptions(context, options.requestId),
    );
    checkMachine(result);
    return { document: { ...resultFields(result), index, term, duplicate }, text: result };
  },
});

/** `raft query BYTES` */
export const query = declareCommand({
  name: "query",
  summary: "Ask the state machine, without changing it",
  description: "For the state machine that raft start --state-machine runs. Prints what it " +
    "answered: piped, exactly those bytes. Linearizable unless --consistency says otherwise.",
  examples: {
    "raft query total": "the bytes of a text",
    "raft query '' --consistency stale": "an empty question, to any node",
  },
  arguments: bytesArgument("The question; - is standard input, @FILE a file"),
  options: settings({ literal }),
  async run(context, { arguments: { bytes }, options }) {
    const question = await readValue(context, bytes, {
      command: "query",
      isLiteral: options.literal,
      bytesMax: ENTRY_BYTES_MAX,
    });
    const cluster = await context.cluster();
    const answer = await cluster.query(question, readOptions(context));
    const { result, servedBy, index, ageMs } = answer;
    checkMachine(result);
    const isStale = context.globals.consistency.level === "stale";
    const document = {
      ...resultFields(result),
      servedBy,
      index,
      ...(isStale ? { ageMs } : {}),
    };
    return { document, text: result };
  },
});
