/** Pins what the SQL store writes before and from format 12. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { joinBytes } from "../../../src/base/bytes.ts";
import { streamChunkCopies } from "../../../src/core/state_machine/machine_reuse.ts";
import { toStore } from "../../../src/core/state_machine/store_adapter.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import { SqlWithKeys } from "../../../src/server/sql/sql_with_keys.ts";
import { PageMachine } from "../../../src/stores/sql/pages/page_machine.ts";
import { DEFAULT_SQL_LIMITS } from "../../../src/stores/sql/protocol/sql_limits.ts";
import { ENTRY, PageHost } from "../../stores/sql/pages/page_host.ts";
import { skipPages } from "../../../src/core/state_machine/sql_magic.ts";
import { ByteSource } from "../../../src/core/state_machine/byte_source.ts";
import { PartEncoder } from "../../../src/stores/sql/pages/page_change.ts";
import { readKeyValueSummary } from "../../../src/stores/key_value/key_value_snapshot.ts";

const GRANT = encodeKvCommand({ type: "leaseGrant", ttlMs: 5_000 });
const INCREMENT = encodeKvCommand({ type: "increment", key: Uint8Array.of(97), amount: 7 });

const fixture = (name: string) =>
  new Uint8Array(readFileSync(new URL(`../../testdata/sql_with_keys/${name}`, import.meta.url)));

async function open(format: number, host = new PageHost()) {
  const machine = new SqlWithKeys(() => assert.fail("no process is needed"), DEFAULT_SQL_LIMITS);
  await host.open(machine);
  const { formats } = toStore(machine);
  formats.useFormat(format);
  return { host, machine, formats };
}

async function written({ host, machine }: { host: PageHost; machine: PageMachine }) {
  await host.run(host.save());
  const snapshot = joinBytes([...{ [Symbol.iterator]: () => machine.takeSnapshot() }]);
  return { snapshot, record: host.host.disk.content("data/record")!, hash: machine.stateHash() };
}

describe("the stored form of keys beside SQL", () => {
  it("is that of the pages alone in format 11, which leaves no trace in the keys", async () => {
    const pages = { host: new PageHost(), machine: new PageMachine() };
    await pages.host.open(pages.machine);
    const node = await open(11);
    node.machine.tick({ ...ENTRY, logTimeMs: 9 });
    node.formats.renumber(2 ** 44);
    assert.deepEqual(await written(node), await written(pages));
    node.formats.useFormat(12);
    assert.deepEqual(await written(node), await written(await open(12)));
  });

  it("matches the fixtures of format 12", async () => {
    const [node, restored] = [await open(12), await open(12)];
    node.machine.apply(GRANT, ENTRY);
    node.machine.apply(INCREMENT, { ...ENTRY, index: 2 });
    const hash = { version: 2, value: 1064197011 };
    const snapshot = fixture("v12.snapshot");
    assert.deepEqual(await written(node), { snapshot, record: fixture("v12.record"), hash });
    await restored.host.run(restored.machine.restoreSnapshot(streamChunkCopies([snapshot])));
    assert.deepEqual(restored.machine.stateHash(), hash);
  });

  it("has the keys behind the pages of an incomplete change", async () => {
    const [node, restored] = [await open(12), await open(12)];
    const part = new PartEncoder();
    part.add(2, new Uint8Array(4096), new Uint8Array(4096).fill(7));
    node.machine.apply(part.finish({ version: 0, changeId: 1, part: 0, pageCount: 0 }), ENTRY);
    node.machine.apply(INCREMENT, { ...ENTRY, index: 2 });
    const { snapshot, hash } = await written(node);
    const source = new ByteSource(streamChunkCopies([snapshot]));
    assert.ok(await skipPages(source));
    assert.deepEqual(await readKeyValueSummary(source), { revision: 2, keys: 1, leases: 0 });
    await restored.host.run(restored.machine.restoreSnapshot(streamChunkCopies([snapshot])));
    assert.deepEqual(restored.machine.stateHash(), hash);
  });

  it("resets the keys for a snapshot without keys, and for new files", async () => {
    const { snapshot } = await written(await open(11));
    const { host, machine } = await open(12);
    const initial = machine.stateHash();
    machine.apply(INCREMENT, ENTRY);
    await host.run(machine.restoreSnapshot(streamChunkCopies([snapshot])));
    assert.deepEqual(machine.stateHash(), initial);
    machine.apply(INCREMENT, ENTRY);
    await host.run(machine.closeFiles());
    await new PageHost().open(machine);
    assert.deepEqual(machine.stateHash(), initial);
  });

  it("has the same hash after a restart, in a cluster that was restored in format 11", async () => {
    const node = await open(12);
    node.machine.apply(GRANT, { ...ENTRY, index: 2 ** 44 });
    const { hash } = await written(node);
    assert.deepEqual((await open(12, node.host)).machine.stateHash(), hash);
  });
});
