/**
 * The messages about a clone: a second process that runs on a copy of a member's data directory.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import type { NodeId } from "../../../base/types.ts";
import type { ClonePair } from "../../../core/wire/messages/hello.ts";

export function cloneAlarmText(nodeId: NodeId, pair: ClonePair): string {
  const { earlierAddress, laterAddress } = pair;
  const where = earlierAddress === laterAddress
    ? `both advertise ${earlierAddress}`
    : `the earlier one at ${earlierAddress}, the later one at ${laterAddress}`;
  return `node ${nodeId} was cloned: two processes run on copies of its data directory ` +
    `(${where}). The later one must exit: empty its data directory so that it joins as a new node`;
}

export function cloneFix(path: string): Words[] {
  const empty = `empty "${path}" on this machine, so that it joins as a new node`;
  return [
    {
      program: `${empty}: start it with a new nodeId and a formation of kind "join"`,
      command: `${empty}: start it with --find as before, or with a new --id and --join`,
    },
    "do not remove the member: the other process keeps its id",
  ];
}
