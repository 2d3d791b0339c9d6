/**
 * The check of `raft doctor` that shows whether SQLite verifies the pages that it reads.
 *
 * @module
 */
import { formatNodeIds } from "../../../base/text/counted.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import { type CheckResult, ok, warning } from "../checks/check.ts";

const NAME = "SQL page check";

const FIX = [
  "run the node on Linux; start Deno with --allow-ffi, or Node without --no-experimental-ffi",
  "otherwise use a file system with checksums, such as ZFS",
];

/** Omits the nodes that have not tested the check, such as a follower that has served no read. */
export function checkSqlPages(statuses: readonly NodeStatus[]): CheckResult[] {
  const tested = statuses.filter(({ sqlPageCheck }) => sqlPageCheck !== undefined);
  const byReason = Map.groupBy(tested, ({ sqlPageCheck }) => sqlPageCheck!.missingReason);
  return [...byReason].map(([reason, group]) => {
    const nodes = formatNodeIds(group.map(({ nodeId }) => nodeId));
    if (reason === "") return ok(NAME, `SQLite verifies every page that it reads on ${nodes}`);
    return warning(NAME, `a query can return a damaged value on ${nodes}: ${reason}`, FIX);
  });
}
