/**
 * Names the cluster in prompts and questions, so that the user sees where a command will act.
 *
 * @module
 */
import { RaftError } from "../../base/errors.ts";
import { printable, toBytes } from "../bytes_text.ts";
import type { CommandContext } from "../command.ts";

const LOOKUP_TIMEOUT_MS = 2_000;

/** Returns the cluster's name, or the endpoints if it has no name or is unreachable. */
export async function clusterLabel(context: CommandContext): Promise<string> {
  const cluster = await context.cluster();
  const { endpoints } = context.connection;
  try {
    const { clusterName } = await cluster.status({ timeoutMs: LOOKUP_TIMEOUT_MS });
    if (clusterName !== "") return printable(toBytes(clusterName));
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
  }
  return endpoints.join(",");
}
