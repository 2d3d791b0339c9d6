/** Advice for a client with a wrong list of endpoints. */
import type { Words } from "../../base/advice.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import type { Address } from "../../base/types.ts";

/** Returns the advice for a client whose endpoints belong to different clusters. */
export function severalClustersFix(endpoint: Address): Words[] {
  const created = "on an empty directory has created a new cluster: if that was a mistake, " +
    "restart the node with its original data directory, and keep the new directory too";
  return [
    {
      program: "check each endpoint separately: connect a client to only that endpoint, and call " +
        "status()",
      command: `check each endpoint separately: raft status -e ${shellQuote(endpoint)}`,
    },
    {
      program: `a node that was started with formation.kind "bootstrap" ${created}`,
      command: `a node that was started with --bootstrap ${created}`,
    },
    "otherwise list endpoints of only one cluster",
  ];
}
