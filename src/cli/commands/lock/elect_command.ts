/**
 * `raft elect …`: leader election for applications, built on locks. It is unrelated to the election
 * of the Raft leader.
 *
 * @module
 */
import { observeElection } from "../../../client/recipes/election.ts";
import { data, optional, program, settings, text } from "../../flags/settings.ts";
import { AbortedError } from "../../../base/errors.ts";
import { printable } from "../../bytes_text.ts";
import { declareCommand } from "../../command.ts";
import { describeHost, holdLock, queueEntryFields, ttlSetting, waitSetting } from "./held_lock.ts";
import { readOptions } from "../../key_value_requests.ts";
import { onTimeout } from "../../output/repeated_view.ts";
import { onStopSignals } from "../../terminal.ts";

const electionArgs = settings({
  name: text({ placeholder: "NAME", summary: "The name of the election" }),
});

export const elect = declareCommand({
  name: "elect",
  isWrite: true,
  returnsProgramCode: true,
  canRunInShell: false,
  summary: "Run a command on one elected machine, and publish which one",
  description: "Works like raft lock, but the holder also publishes a value that other clients " +
    "can read. CMD gets its fencing token in RAFT_ELECT_TOKEN. Without CMD, the command prints " +
    "the token and stays elected until Ctrl-C.",
  examples: {
    "raft elect primary --value 10.0.0.1:80 -- ./serve":
      "run ./serve only while this machine is elected, and publish its address",
    "raft elect observe primary": "print the address of the elected machine",
  },
  arguments: settings({
    ...electionArgs.shape,
    command: program({ summary: "The command to run while this candidate is elected" }),
  }),
  options: settings({
    value: optional(data({
      placeholder: "VALUE",
      summary: "The value to publish while elected",
      defaultNote: "host, process id and time",
    })),
    ttl: ttlSetting("How soon another candidate takes over if this one fails"),
    wait: waitSetting(),
  }),
  run(context, { arguments: { name, command }, options: { value, ttl, wait } }) {
    return holdLock(context, {
      name,
      resourceLabel: `election "${name}"`,
      ttlMs: ttl,
      value: value ?? describeHost(context.host),
      waitMs: wait ?? Infinity,
      command,
      envPrefix: "RAFT_ELECT",
    });
  },
});

export const electObserve = declareCommand({
  name: "elect observe",
  summary: "Print the leader of an election, and follow changes",
  description: "Prints the published value of each new election leader on one line, until " +
    "Ctrl-C. With -o json, it also prints a line when the election has no leader.",
  examples: { "raft elect observe primary": "print the address of each new leader" },
  arguments: electionArgs,
  async run(context, { arguments: { name } }) {
    const { keyValue } = await context.cluster();
    const stop = new AbortController();
    const releases = [
      onStopSignals(context, () => stop.abort()),
      context.host.onReaderGone(() => stop.abort()),
    ];
    const printer = context.itemPrinter();
    const { clock } = await context.runtime();
    const options = { ...readOptions(context), signal: stop.signal };
    let cancelTimer: (() => void) | null = null;
    try {
      for await (const leader of observeElection(keyValue, name, options)) {
        // Start the timer only after the first response, because an earlier timeout is an error.
        cancelTimer ??= onTimeout(context, clock, () => stop.abort());
        if (leader === null && !context.isJson) {
          context.info(`election "${name}" has no leader`);
          continue;
        }
        printer.add({
          document: () => ({ name, leader: leader && queueEntryFields(leader) }),
          line: () => printable(leader!.value),
        });
        await printer.flush();
        if (printer.isPipeClosed) break;
      }
    } catch (error) {
      if (!(error instanceof AbortedError)) throw error;
    } finally {
      cancelTimer?.();
      releases.forEach((release) => release());
    }
    return { document: { name }, isPrinted: true };
  },
});
