/** Transfers of leadership that are asked for at the same time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Inbox } from "../../../../src/core/driver/inbox.ts";
import type { LeaderContact } from "../../../../src/core/driver/requests/leader_contact.ts";
import { LeaderRequests } from "../../../../src/core/driver/requests/leader_requests.ts";

/** What becomes of a transfer to `target`, which one to node 3 replaces. */
function replaced(target: number | null): Promise<unknown> {
  const sources: unknown[] = [];
  const inbox = { push: ({ source }: { source: unknown }) => sources.push(source) };
  const requests = new LeaderRequests(inbox as unknown as Inbox, {} as LeaderContact);
  const first = requests.transfer(target);
  void requests.transfer(3);
  requests.transferred({ source: sources[0], failure: "replaced" });
  requests.transferred({ source: sources[1], failure: null, leaderId: 3, term: 5 });
  return first;
}

describe("LeaderRequests", () => {
  it("serves whoever wants any leader by the transfer that replaces its own", async () => {
    assert.deepEqual(await replaced(null), { leaderId: 3, term: 5 });
  });

  it("tells whoever wants a certain leader that another one was asked for", async () => {
    await assert.rejects(replaced(2), /a newer transfer request replaced this one/);
  });
});
