/**
 * Waits until the node that a client has reached knows what the cluster had agreed on when it was
 * asked.
 *
 * @module
 */
import type { KvTransaction } from "../../../wire/messages/kv_messages.ts";
import type { EtcdClient } from "./etcd_client.ts";

/** Reads nothing, so nobody is denied it, whatever the access rules say. */
const NOTHING: KvTransaction = { type: "transaction", compares: [], then: [], else: [] };

/** @throws {EtcdError} If the node cannot know, for want of a leader. */
export async function catchUp(client: EtcdClient): Promise<void> {
  await client.query(NOTHING);
}
