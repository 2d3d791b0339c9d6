/**
 * Chooses between pages and a snapshot for `raft export --prefix` on a running cluster.
 *
 * Pages are cheaper, but writes can discard their revision or end their leases. They are therefore
 * printed only after the last one has arrived, so that the snapshot can still replace them. A client
 * that may not read the snapshot prints a large prefix while it arrives.
 *
 * @module
 */
import {
  DeniedError,
  InternalError,
  InvalidRequestError,
  NotFoundError,
  RefusedError,
  StateMachineError,
} from "../../../base/errors.ts";
import { itemsBytes, readAhead } from "../../../client/key_value/listing.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readOptions } from "../../key_value_requests.ts";
import {
  collectExportPages,
  type ExportPage,
  isStateGone,
  readExportPages,
} from "./export_pages.ts";

/** The errors of a cluster that has another store, or whose format is too old for the pages. */
const UNSUPPORTED = [
  InternalError,
  InvalidRequestError,
  NotFoundError,
  RefusedError,
  StateMachineError,
];

interface ExportPrinters<Result> {
  readonly printPages: (pages: Iterable<ExportPage> | AsyncIterable<ExportPage>) => Promise<Result>;
  /** Calls `onOpened` before it prints anything. */
  readonly printSnapshot: (onOpened: () => void) => Promise<Result>;
}

export async function exportPrefix<Result>(
  context: CommandContext,
  prefix: Uint8Array,
  { printPages, printSnapshot }: ExportPrinters<Result>,
): Promise<Result> {
  const { keyValue } = await context.cluster();
  const options = { ...readOptions(context), timeoutMs: context.globals.timeoutMs };
  const read = (): AsyncGenerator<ExportPage, void> => readExportPages(keyValue, prefix, options);
  // A stale export may rescue data, and only a snapshot reports the log entries that it lacks.
  if (options.consistency !== "stale") {
    const pages = await collectExportPages(read).catch((error) => {
      if (isStateGone(error) || UNSUPPORTED.some((type) => error instanceof type)) return null;
      throw error;
    });
    if (pages !== null) return await printPages(pages);
  }
  let isOpened = false;
  try {
    return await printSnapshot(() => isOpened = true);
  } catch (error) {
    if (!(error instanceof DeniedError) || isOpened) throw error;
  }
  return await printPages(readAhead(read(), ({ items }) => itemsBytes(items)))
    .catch(explainGoneState);
}

function explainGoneState(cause: unknown): never {
  if (!isStateGone(cause)) throw cause;
  throw new CommandFailure("the export is incomplete: the keys changed too quickly", {
    exit: ExitCode.notFound,
    why: ["the history no longer has the revision of the export, or one of its leases has ended"],
    fix: [
      "run the command again; if a slow program reads its output, write to a file first",
      "or use a client that may read every key, which exports from a snapshot",
    ],
    isRetryable: true,
    cause,
  });
}
