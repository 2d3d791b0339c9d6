/**
 * A program that never closes its client. Its arguments are a scenario name and an endpoint. It
 * must exit by itself once no request is pending.
 */
import process from "node:process";
import { KeyValueClient, RaftClient, RaftError } from "../../mod.ts";

const [, , scenario, endpoint = ""] = process.argv;
const client = new RaftClient({ endpoints: [endpoint], timeoutMs: 60_000 });
const store = new KeyValueClient(client);

switch (scenario) {
  case "waits": {
    console.log("waiting");
    const { servedBy } = await store.get("greeting");
    console.log("served by", servedBy);
    break;
  }
  case "is done": {
    const session = await client.openSession();
    await new KeyValueClient(session).increment("visits");
    await client.statusOfAll();
    const snapshot = await client.openSnapshot();
    for await (const _part of snapshot.chunks());
    console.log("done");
    break;
  }
  case "failed": {
    const failed = await store.put("greeting", "hello", { timeoutMs: 100 }).catch((error) => error);
    console.log(failed instanceof RaftError ? failed.code : failed);
    break;
  }
}
