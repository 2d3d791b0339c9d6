/**
 * Elections: `raft elect …`.
 *
 * @module
 */
import { observeElection } from "../../../client/recipes/election.ts";
import { data, duration, optional, program, settings, text } from "../../../config/settings.ts";
import { AbortedError } from "../../../errors.ts";
import { TTL_MS_MAX } from "../../../limits.ts";
import { printable } from "../../bytes_text.ts";
import { declareCommand } from "../../command.ts";
import { describeHost, holdLock, placeFields, waitSetting } from "./held_lock.ts";
import { readOptions } from "../../key_value_requests.ts";
import { onTimeOver } from "../../output/repeated_view.ts";
import { onStopSignals } from "../../terminal.ts";

/** The argument of what is done to one election. */
const theElection = settings({ name: text({ placeholder: "NAME", summary: "The election" }) });

/** `raft elect NAME [-- CMD…]` */
export const elect = declareCommand({
  name: "elect",
  isWrite: true,
  returnsProgramCode: true,
  isForShell: false,
  summary: "Run a command on one elected machine, and tell the others which",
  description:
    "An election is a lock whose holder leads, and publishes a value that others can read. Waits " +
    "until this candidate is elected, then runs CMD; see raft help lock for how that ends. CMD " +
    "gets a number in RAFT_ELECT_TOKEN that is greater than that of every leader " +
    "before.\n\nIt gives up if no leader of the cluster answers within --timeout, or within " +
    "--wait if that is given.\n\nWithout CMD it prints the token and leads until Ctrl-C.",
  examples: {
    "raft elect primary --value 10.0.0.1:80 -- ./serve": "one serves, the others stand by",
    "raft elect observe primary": "where is it?",
  },
  arguments: settings({
    ...theElection.shape,
    command: program({ summary: "What to run while this candidate leads" }),
  }),
  options: settings({
    value: optional(data({
      placeholder: "VALUE",
      summary: "What others can read about the leader",
      defaultNote: "host, process and time",
    })),
    ttl: duration({
      summary: "How soon another one leads once this one is gone",
      min: 1_000,
      max: TTL_MS_MAX,
      defaultText: "10s",
    }),
    wait: waitSetting(),
  }),
  run(context, { arguments: { name, command }, options: { value, ttl, wait } }) {
    return holdLock(context, {
      name,
      what: `election "${name}"`,
      ttlMs: ttl,
      value: value ?? describeHost(context.host),
      waitMs: wait ?? Infinity,
      command,
      variables: "RAFT_ELECT",
    });
  },
});

/** `raft elect observe NAME` */
export const electObserve = declareCommand({
  name: "elect observe",
  summary: "Print who leads, now and at each change",
  description: "A line for each leader, with its value, until Ctrl-C. With -o json there is a " +
    'line for "nobody" too.',
  examples: { "raft elect observe primary": "the addresses, one after another" },
  arguments: theElection,
  async run(context, { arguments: { name } }) {
    const { keyValue } = await context.cluster();
    const stop = new AbortController();
    const releases = [
      onStopSignals(context, () => stop.abort()),
      context.host.onReaderGone(() => stop.abort()),
    ];
    const printer = context.items();
    const { clock } = await context.runtime();
    const options = { ...readOptions(context), signal: stop.signal };
    let forget: (() => void) | null = null;
    try {
      for await (const leader of observeElection(keyValue, name, options)) {
        // Who answers has to be found first: that nobody does is an error.
        forget ??= onTimeOver(context, clock, () => stop.abort());
        if (leader === null && !context.isJson) {
          context.talk(`nobody leads "${name}"`);
          continue;
        }
        printer.add({
          document: () => ({ name, leader: leader && placeFields(leader) }),
          line: () => printable(leader!.value),
        });
        await printer.flush();
        if (printer.isAbandoned) break;
      }
    } catch (error) {
      if (!(error instanceof AbortedError)) throw error;
    } finally {
      forget?.();
      releases.forEach((release) => release());
    }
    return { document: { name }, isPrinted: true };
  },
});
