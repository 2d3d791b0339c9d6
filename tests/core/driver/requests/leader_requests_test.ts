/** Tests concurrent leadership transfer requests. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Inbox } from "../../../../src/core/driver/inbox.ts";
import type { LeaderContact } from "../../../../src/core/driver/requests/leader_contact.ts";
import { LeaderRequests } from "../../../../src/core/driver/requests/leader_requests.ts";

/** Returns the result of a transfer to `target` that is replaced by a transfer to node 3. */
function replaced(target: number | null): Promise<unknown> {
  const sources: unknown[] = [];
  const inbox = { push: ({ source }: { source: unknown }) => sources.push(source) };
  const requests = new LeaderRequests(inbox as unknown as Inbox, {} as LeaderContact);
  const first = requests.transfer(target);
  void requests.transfer(3);
  requests.onTransferOutcome({ source: sources[0], failure: "replaced" });
  requests.onTransferOutcome({ source: sources[1], failure: null, leaderId: 3, term: 5 });
  return first;
}

describe("LeaderRequests", () => {
  it("gives a transfer without a target the result of a later transfer that replaces it", async () => {
    assert.deepEqual(await replaced(null), { leaderId: 3, term: 5 });
  });

  it("rejects a transfer to a specific node if another transfer replaces it", async () => {
    await assert.rejects(replaced(2), /a newer transfer request replaced this one/);
  });
});
