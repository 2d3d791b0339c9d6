/**
 * Exercises the npm package etcd3, on Node. Usage: `etcd_client.mjs HOST:PORT,…`. Exits with code 0
 * if the servers behave like etcd.
 */
import { Etcd3, EtcdLockFailedError } from "etcd3";
import assert from "node:assert/strict";
import { once } from "node:events";
import process from "node:process";

const hosts = process.argv[2].split(",");
const client = new Etcd3({ hosts });
/** A second client, connected only to the last server. */
const other = new Etcd3({ hosts: hosts.at(-1) });

// Some programs list the roles at startup.
assert.deepEqual(await client.getRoles(), []);

// Keys
await client.put("greeting").value("hello");
assert.equal(await other.get("greeting").string(), "hello");
assert.equal(await client.get("nothing").string(), null);
await client.put("jobs/1").value("one");
await client.put("jobs/2").value("two");
assert.deepEqual(await other.getAll().prefix("jobs/").strings(), {
  "jobs/1": "one",
  "jobs/2": "two",
});
assert.equal(await client.delete().key("jobs/1").exec().then(({ deleted }) => deleted), "1");

// Transactions
const takeOwner = (name) =>
  client.if("owner", "Create", "==", 0)
    .then(client.put("owner").value(name))
    .else(client.get("owner"))
    .commit();
assert.equal((await takeOwner("me")).succeeded, true);
const late = await takeOwner("you");
assert.equal(late.succeeded, false);
assert.equal(late.responses[0].response_range.kvs[0].value.toString(), "me");

// Watches
const watcher = await client.watch().prefix("seen/").create();
const put = once(watcher, "put");
await other.put("seen/1").value("yes");
assert.equal((await put)[0].value.toString(), "yes");
const deleted = once(watcher, "delete");
await other.delete().key("seen/1");
assert.equal((await deleted)[0].key.toString(), "seen/1");
await watcher.cancel();

// Leases
const lease = client.lease(3600);
await lease.put("alive").value("yes");
assert.equal(await other.get("alive").string(), "yes");
await lease.revoke();
assert.equal(await other.get("alive").string(), null);

// Locks
const lock = await client.lock("backup").ttl(3600).acquire();
await assert.rejects(other.lock("backup").acquire(), EtcdLockFailedError);
await lock.release();
await (await other.lock("backup").acquire()).release();

// Elections
const campaign = client.election("post", 3600).campaign("me");
await once(campaign, "elected");
const observer = await other.election("post").observe();
assert.equal(observer.leader() ?? (await once(observer, "change"))[0], "me");
await observer.cancel();
await campaign.resign();

client.close();
other.close();
// After a lease ends, etcd3 may leave a timer running for a third of the TTL.
process.exit();
