/**
 * The error reports for where no node serves a client: none answers, or those that do are not
 * ready, or have other clusters than the one that is wanted.
 *
 * @module
 */
import { NO_ID_YET, WANTED_ON_SHARED_PORT } from "../../advice.ts";

/** What is wrong, to go in front of what became of the request, and the way out. */
export interface Unanswered {
  readonly what: string;
  readonly fix: readonly string[];
}

/** What a node without an id waits for, by what was seen at its endpoint; null for any other. */
export function newcomerWaits(seen: string): string | null {
  return new RegExp(`not ready: ${NO_ID_YET}(.*)`, "s").exec(seen)?.[1] ?? null;
}

/** Judges by what was seen at the endpoints, in the words of the client and of the nodes. */
export function unanswered(seen: readonly string[]): Unanswered {
  if (seen.some((text) => text.includes(WANTED_ON_SHARED_PORT))) {
    return {
      what: "no node has the cluster that is wanted",
      fix: [
        "name one that is there: --cluster NAME; without the flag RAFT_CLUSTER counts",
        "is it being started? wait longer: --timeout 1m",
      ],
    };
  }
  if (seen.some((text) => text.includes("not ready: "))) {
    return {
      what: "no node is ready",
      fix: ["was it just started? wait longer: --timeout 1m", "its log says what it waits for"],
    };
  }
  if (seen.some((text) => text.includes("not an answer of this protocol"))) {
    return {
      what: "no node answered",
      fix: [
        "another program listens there, or --http or --etcd of a node: name the address that it " +
        "has for --listen",
      ],
    };
  }
  return {
    what: "no endpoint answered",
    fix: [
      "check the addresses: -e HOST:PORT,… or RAFT_ENDPOINTS",
      "does no node run there? start it: raft help start; no cluster yet? try one: raft demo",
    ],
  };
}
