import { needsLinux } from "../kit/tools.ts";

/**
 * The contract tests to skip with the real harness. Its `silentAddress` works only on Linux,
 * because other systems can reset a connection if the backlog is full.
 */
export function platformGaps(): Record<string, string> {
  const reason = needsLinux();
  if (reason === false) return {};
  return {
    "connect rejects with ETIMEDOUT where nobody answers": reason,
    "connect can be aborted": reason,
  };
}
