/**
 * Tests the startup decision for every combination of `AXES`. `expectedFor` is an independent
 * implementation of the rules in decide_startup.ts.
 *
 * The cluster had servers 1 to 3, or servers 1 and 2 and witness 3. Node 1 is starting.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { deriveClusterId } from "../../../src/server/startup/cluster_id.ts";
import { decideStartup } from "../../../src/server/startup/decide_startup.ts";
import type {
  BackupListing,
  Probe,
  ProbeResult,
} from "../../../src/server/startup/startup_facts.ts";
import {
  addressOf,
  emptyNode,
  memberOf,
  probe,
  RESTORE_AFTER_MS,
  stateOf,
  UNREACHABLE,
} from "./startup_kit.ts";

const AXES = {
  formation: ["bootstrap", "peers", "join", "find"],
  flags: ["no destination", "neither", "restore", "new", "restore and new"],
  witness: [false, true],
  lost: ["none", "one", "majority", "all"],
  backups: ["none", "verified", "unmarked", "damaged", "interleaved", "another name", "unreadable"],
  reach: ["all", "none", "none, wait expired"],
} as const;

type Row = { [Axis in keyof typeof AXES]: (typeof AXES)[Axis][number] };

const ROWS = Object.entries(AXES).reduce<object[]>(
  (rows, [axis, values]) => rows.flatMap((row) => values.map((one) => ({ ...row, [axis]: one }))),
  [{}],
) as Row[];

const OLD = "ab";
const serversOf = (row: Row) => row.witness ? [1, 2] : [1, 2, 3];
const restoreLatest = ({ flags }: Row) => flags.startsWith("restore");
const hasOwnFiles = ({ flags, backups }: Row) =>
  flags !== "no destination" && !["none", "another name", "unreadable"].includes(backups);
/** Damage is found only when the backup is read, and then the restore fails. */
const isRestorable = ({ backups }: Row) => backups === "verified" || backups === "damaged";
const keepsDisk = ({ lost }: Row, id: number) =>
  lost === "one" || (lost === "majority" && id === 3);

function expectedFor(row: Row): string {
  const { formation, flags, lost, backups, reach, witness } = row;
  if (lost === "none") return "resume";
  if (formation === "join") return "join";
  const stop = formation === "find" ? "wait" : "refuse";
  // Without a destination, the old cluster is unknown. All peers must still accept a list.
  if (flags === "no destination" && formation === "bootstrap") return "empty";
  if (flags === "no destination" && formation === "peers") return "form from list";
  const knowsMembers = formation !== "bootstrap" || hasOwnFiles(row);
  const survives = serversOf(row).some((id) => id !== 1 && keepsDisk(row, id));
  if (reach === "all" && knowsMembers && survives) {
    return formation === "bootstrap" && flags === "new" ? stop : "join";
  }
  // No member with data responds, so the flags and backups decide what replaces the cluster.
  if (flags === "new") {
    if (formation === "peers") return backups === "unreadable" ? stop : "form from list";
  } else if (flags !== "no destination") {
    if (backups === "unreadable") return stop;
    if (hasOwnFiles(row) && !(restoreLatest(row) && isRestorable(row))) return stop;
    if (!hasOwnFiles(row) && flags === "restore") return stop;
    if (hasOwnFiles(row) && reach === "none") return "wait";
    // Discovery needs a majority of the expected nodes, and node 1 reaches no other.
    if (hasOwnFiles(row)) return formation === "find" && reach !== "all" ? "wait" : "restore";
  }
  if (formation === "bootstrap") return "empty";
  // An empty cluster needs every configured address to respond, and no trace of the old cluster.
  const seesWitness = formation === "find" && witness && keepsDisk(row, 3);
  return reach === "all" && !seesWitness ? "empty" : "wait";
}

function listingOf(row: Row): BackupListing {
  if (row.backups === "unreadable") return { kind: "unreadable" };
  if (!hasOwnFiles(row)) {
    return { kind: "listed", latest: "none", backupClusterIds: [], clusters: [] };
  }
  const other = row.backups === "unmarked" ? "unusable" : "ambiguous";
  return {
    kind: "listed",
    latest: isRestorable(row) ? "backup" : other,
    backupClusterIds: [OLD],
    clusters: [{ clusterId: OLD, isCurrent: true, addresses: [1, 2, 3].map(addressOf) }],
  };
}

function probesOf(row: Row): Probe[] {
  const { formation, reach } = row;
  return [2, 3].flatMap((id) => {
    const isWitness = !serversOf(row).includes(id);
    const isConfigured = formation === "find" || (formation !== "bootstrap" && !isWitness);
    if (!isConfigured && !hasOwnFiles(row)) return [];
    const nodeId = formation === "find" ? 0 : id;
    const restores = restoreLatest(row) && isRestorable(row);
    const onlyJoins = isWitness || formation === "bootstrap" || formation === "join";
    const result: ProbeResult = reach !== "all"
      ? UNREACHABLE
      : keepsDisk(row, id)
      ? isWitness ? { kind: "stateless", clusterId: OLD } : memberOf(OLD, [1, 2, 3])
      : onlyJoins
      ? { kind: "joining", nodeId }
      : emptyNode(id, { restores }, nodeId);
    return probe(id, result, {
      source: isConfigured ? "configured" : "recorded",
      inconclusiveMs: reach === "none, wait expired" ? RESTORE_AFTER_MS : RESTORE_AFTER_MS - 1,
    });
  });
}

function actualFor(row: Row): string {
  const peers = serversOf(row).map((id) => ({ id, address: addressOf(id) }));
  assert.notEqual(deriveClusterId("c", peers), OLD);
  const decision = decideStartup({
    options: {
      clusterName: "c",
      nodeId: row.formation === "find" ? 0 : 1,
      address: addressOf(1),
      formation: { kind: row.formation, peers, expect: peers.length },
    },
    directory: row.lost === "none"
      ? { kind: "member" }
      : { kind: "empty", own: stateOf(1), formingClusterId: null },
    probes: probesOf(row),
    discoveryFailure: null,
    backups: row.flags === "no destination" ? null : {
      restoreLatest: restoreLatest(row),
      allowNew: row.flags.endsWith("new"),
      restoreAfterMs: RESTORE_AFTER_MS,
      listing: listingOf(row),
    },
  });
  if (decision.action === "propose") return decision.restores ? "restore" : "empty";
  if (decision.action !== "bootstrap") return decision.action;
  return decision.members === "listed" ? "form from list" : "empty";
}

describe("decideStartup", () => {
  for (const formation of AXES.formation) {
    it(`makes the documented decision for every combination of startup conditions with --${formation}`, () => {
      const rows = ROWS.filter((row) => row.formation === formation);
      assert.equal(rows.length, 840);
      const wrong = rows.filter((row) => actualFor(row) !== expectedFor(row))
        .map((row) => `${JSON.stringify(row)}: ${actualFor(row)}, expected ${expectedFor(row)}`);
      assert.deepEqual(wrong, []);
    });
  }
});
