/**
 * The messages about a clone: a second process that runs on a copy of a member's data directory.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { NEW_SERVER_FIX } from "../../../base/advice/server_advice.ts";
import type { NodeId } from "../../../base/types.ts";
import type { ClonePair } from "../../../wire/messages/hello.ts";

export function cloneAlarmText(nodeId: NodeId, pair: ClonePair): string {
  const { survivorAddress, cloneAddress } = pair;
  const [survivor, clone] = pair.isOutdated ? ["up-to-date", "outdated"] : ["earlier", "later"];
  const where = survivorAddress === cloneAddress
    ? `both advertise ${survivorAddress}`
    : `the ${survivor} one at ${survivorAddress}, the ${clone} one at ${cloneAddress}`;
  return `node ${nodeId} was cloned: two processes run on copies of its data directory ` +
    `(${where}). The ${clone} one must exit: empty its data directory so that it joins as a new node`;
}

export function cloneFix(path: string): Words[] {
  const empty = `empty "${path}" on this machine, so that it joins as a new node`;
  return [
    {
      program: `${empty}: start it with a new nodeId and a formation of kind "join"`,
      command: `${empty}: start it with --find as before, or with a new --id and --join`,
    },
    "do not remove the member: the other process keeps its id",
    NEW_SERVER_FIX,
  ];
}
