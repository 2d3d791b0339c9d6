/**
 * Lists every `Symbol.for("raft.…")`, with the type of the value behind it.
 *
 * A process can contain several releases of the library, which call each other through these
 * symbols. Every name that is reachable from these types is therefore released. Never remove or
 * rename one, and make a new member optional. shared_shapes_test.ts checks both rules. Always supply
 * an optional member that some release requires.
 */
import type {
  CallOrigin,
  directRead,
  handOver,
  Proposer,
  sendCall,
} from "../../src/client/proposer.ts";
import type { RaftClient } from "../../src/client/raft_client.ts";
import type { openWatch } from "../../src/client/watch_opener.ts";
import type { ServedMachine, START_SERVICE } from "../../src/core/state_machine/leader_service.ts";
import type { BuiltInParts } from "../../src/core/state_machine/store.ts";
import type { SqlRoutes } from "../../src/server/gateways/api/sql_requests.ts";
import type { Raft } from "../../src/server/library/raft.ts";

export interface SharedShapes {
  "raft.builtInStore": BuiltInParts;
  "raft.callOrigin": CallOrigin;
  "raft.clusterClient": Proposer;
  "raft.clusterPin": object;
  "raft.directRead": Raft[typeof directRead];
  "raft.handOver": RaftClient[typeof handOver];
  "raft.openWatch": RaftClient[typeof openWatch];
  "raft.scriptArgument": string;
  "raft.sendCall": RaftClient[typeof sendCall];
  "raft.sqlRoutes": SqlRoutes;
  "raft.startService": ServedMachine[typeof START_SERVICE];
}
