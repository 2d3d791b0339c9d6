/**
 * Tests `raft import` with exports of other systems. The etcd sample is real output of etcdctl 3.4.
 * The Consul sample was written from Consul's documentation.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError, NoQuorumError } from "../../../../src/base/errors.ts";
import { encodeKvResult } from "../../../../src/wire/key_value/kv_codec.ts";
import { NEWER_COMMAND } from "../../../../src/base/message_text.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { type Ran, runLine } from "../../run_line.ts";

const ETCD = '{"header":{"cluster_id":8081478078360215188,"member_id":4434235373138524259,' +
  '"revision":7,"raft_term":2},"kvs":[' +
  '{"key":"YmluYXJ5","create_revision":5,"mod_revision":5,"version":1,"value":"/wAB"},' +
  '{"key":"ZW1wdHk=","create_revision":3,"mod_revision":3,"version":1},' +
  '{"key":"bGVhc2Vk","create_revision":6,"mod_revision":6,"version":1,"value":"eA==",' +
  '"lease":0}],"count":3}\n';

const CONSUL = `[
\t{
\t\t"key": "web/",
\t\t"flags": 0,
\t\t"value": ""
\t},
\t{
\t\t"key": "web/a \\"{[ä",
\t\t"flags": 42,
\t\t"value": "aGVsbG8="
\t}
]
`;

/** Imports `text` from standard input, which delivers 7 bytes at a time. */
async function importText(
  text: string | Uint8Array,
  flags: readonly string[] = [],
): Promise<Ran> {
  const host = new FakeHost();
  host.standardInput.bytes = typeof text === "string"
    ? new TextEncoder().encode(text)
    : text.slice();
  return await runLine(["import", ...flags], { host });
}

async function keysOf({ cluster }: Ran): Promise<string[]> {
  const { output } = await runLine("ls --values", { cluster });
  return output.trimEnd().split("\n").map((line) => line.trimEnd());
}

function utf16(text: string): Uint8Array {
  const units = Uint16Array.from(`\ufeff${text}`.split(""), (unit) => unit.charCodeAt(0));
  return new Uint8Array(units.buffer);
}

/** Returns a line of `raft export` output for a key with this lease. */
function leased(key: string, lease: string): string {
  return `{"key":"${key}","value":"1","lease":${lease},"ttlMs":30000}\n`;
}

describe("raft import of leases", () => {
  const chosen = '{"id":7,"etcdId":"694d91c6ea7e0a07","ttlMs":60000}';

  it("recreates leases that have an etcd id, and gives the keys of other leases a TTL equal to the remaining lease time", async () => {
    const cluster = new FakeCluster();
    cluster.propose = cluster.leases.propose as FakeCluster["propose"];
    const lines = leased("a", chosen) + leased("b", chosen) + leased("c", "8");
    for (const time of ["first", "again"]) {
      const host = new FakeHost();
      host.standardInput.bytes = new TextEncoder().encode(lines);
      const { output, errors } = await runLine("import", { host, cluster });
      assert.equal(output, "imported 3 keys\n", time);
      assert.match(
        errors,
        /^1 of the keys belonged to leases, and now have a TTL equal to the remaining lease time\n$/,
      );
    }
    const { output } = await runLine("lease ls", { cluster });
    assert.match(output, /^\d+ {2}30s of 1m left {2}2 keys {2}etcd: 694d91c6ea7e0a07\n$/);
  });

  it("imports leased keys with their remaining TTL instead of their lease if the target cluster is too old to import leases", async () => {
    const cluster = new FakeCluster();
    cluster.propose = () => Promise.reject(new InvalidRequestError(NEWER_COMMAND));
    const host = new FakeHost();
    host.standardInput.bytes = new TextEncoder().encode(leased("a", chosen));
    const { output, errors } = await runLine("import", { host, cluster });
    assert.equal(output, "imported 1 key\n");
    assert.match(errors, /^1 of the keys belonged to leases/);
  });

  it("reports the line whose lease cannot be granted", async () => {
    const cluster = new FakeCluster();
    cluster.propose = () => Promise.reject(new NoQuorumError("Nobody answers"));
    const host = new FakeHost();
    const lines = '{"key":"x","value":""}\n' + leased("a", chosen) + leased("b", chosen);
    host.standardInput.bytes = new TextEncoder().encode(lines);
    const { errors } = await runLine("import", { host, cluster });
    assert.match(errors, /line 2 was not imported.*Nobody answers.*1 key was imported/s);
  });

  it("suggests a fix if the lease id is already taken", async () => {
    const cluster = new FakeCluster();
    const result = encodeKvResult({ type: "leaseIdTaken", revision: 8, etcdId: 7n }).slice();
    const outcome = { index: 8, term: 1, duplicate: false, result, commandId: new Uint8Array(16) };
    cluster.propose = () => Promise.resolve(outcome);
    const host = new FakeHost();
    const lease = '{"id":7,"etcdId":"0000000000000007","ttlMs":60000}';
    host.standardInput.bytes = new TextEncoder().encode(leased("a", lease));
    const { errors } = await runLine("import", { host, cluster });
    assert.match(
      errors,
      /line 1 was not imported: cannot import etcd lease 7: .*raft lease show 7\n/s,
    );
  });

  it("reports which field of a lease is invalid", async () => {
    for (
      const [lease, wanted] of [
        ["{}", /the etcdId of its lease is missing, expected 16 hexadecimal digits/],
        ['{"etcdId":"x","ttlMs":1}', /the etcdId of its lease is "x"/],
        ['{"etcdId":"1"}', /the ttlMs of its lease is missing, expected a positive integer/],
      ] as const
    ) {
      const { exit, errors } = await importText(leased("a", lease));
      assert.equal(exit, 2);
      assert.match(errors, wanted);
    }
  });
});

describe("raft import of other systems' exports", () => {
  it("imports etcdctl get output and warns that leases are lost", async () => {
    const ran = await importText(ETCD);
    assert.equal(ran.output, "imported 3 keys\n");
    assert.deepEqual(await keysOf(ran), ["binary  base64:/wAB", "empty", "leased  x"]);
  });

  it("skips a key with a lease, because the export lacks its time to live", async () => {
    const ran = await importText(ETCD.replace('"lease":0', '"lease":4063270087352081930'));
    assert.equal(ran.exit, 4);
    assert.match(ran.errors, /skipped leased:/);
    assert.deepEqual(await keysOf(ran), ["binary  base64:/wAB", "empty"]);
  });

  it("fails for an etcd export that lacks keys, but accepts all pages of one", async () => {
    const page = (count: number, more: boolean) =>
      JSON.stringify({ kvs: [{ key: btoa(`k${count}`), value: "eA==" }], more, count });
    const exits = [
      [[page(2, true)], 4],
      [[page(2, true), page(1, false)], 0],
      [[page(3, true), page(1, false)], 4],
      [[page(1, false), page(2, true)], 4],
    ] as const;
    for (const [pages, exit] of exits) assert.equal((await importText(pages.join(""))).exit, exit);
  });

  it("keeps and lists the keys that have another value, unless it has --overwrite", async () => {
    const cluster = new FakeCluster();
    await runLine("put changed new", { cluster });
    await runLine("put equal old", { cluster });
    const importOld = (...flags: string[]) => {
      const host = new FakeHost();
      host.standardInput.bytes = new TextEncoder().encode(
        '{"changed": "old", "deleted": "old", "equal": "old"}',
      );
      return runLine(["import", ...flags], { cluster, host });
    };
    const kept = await importOld("--quiet");
    assert.equal(kept.exit, 4);
    assert.deepEqual(kept.errors.match(/skipped \w+:/g), ["skipped changed:"]);
    assert.deepEqual(await keysOf(kept), ["changed  new", "deleted  old", "equal    old"]);
    assert.equal((await importOld("--overwrite")).exit, 0);
    assert.equal((await importOld()).exit, 0);
    assert.deepEqual(await keysOf(kept), ["changed  old", "deleted  old", "equal    old"]);
  });

  it("imports consul kv export output and warns that flags are lost", async () => {
    const ran = await importText(CONSUL);
    assert.equal(ran.output, "imported 2 keys\n");
    assert.equal(ran.errors, "1 of the keys had Consul flags, which were not imported\n");
    assert.deepEqual(await keysOf(ran), ["web/", 'web/a "{[ä  hello']);
  });

  it("imports Consul HTTP API output and concatenated documents", async () => {
    const lock = '{"LockIndex":1,"Key":"lock","Flags":0,"Value":null,"Session":"adf4238a"}';
    const ran = await importText(`[${lock}]\n[]\n${CONSUL}`);
    assert.equal(ran.output, "imported 3 keys\n");
    assert.match(ran.errors, /^1 of the keys belonged to leases/);
  });

  it("accepts each format with a byte order mark or in UTF-16", async () => {
    for (const text of [ETCD, CONSUL, '{"key":"a","value":"ä😀"}\r\n{"key":"b","value":""}\r\n']) {
      const wanted = await keysOf(await importText(text));
      assert.deepEqual(await keysOf(await importText(`\ufeff${text}`)), wanted);
      assert.deepEqual(await keysOf(await importText(utf16(text))), wanted);
    }
  });

  it("rejects UTF-16 of either endianness without a byte order mark", async () => {
    const little = utf16(ETCD).subarray(2);
    for (const bytes of [little, little.map((_, at) => little[at ^ 1]!)]) {
      const { exit, errors } = await importText(bytes);
      assert.equal(exit, 2);
      assert.match(errors, /UTF-16/);
    }
  });

  it("imports a JSON object of string values, on one line or several", async () => {
    const map = { count: "1", "app/url": "http://ü", key: "k", ["__proto__"]: "" };
    const pretty = `\n${JSON.stringify(map, null, 2).replaceAll("\n", "\r\n")}`;
    const { key: _, ...inOneLine } = map;
    const keys = ["__proto__", "app/url    http://ü", "count      1", "key        k"];
    for (const text of [pretty, utf16(pretty)]) {
      assert.deepEqual(await keysOf(await importText(text)), keys);
    }
    assert.deepEqual(await keysOf(await importText(JSON.stringify(inOneLine))), keys.slice(0, 3));
  });

  it("rejects an object that is not a valid map of strings and suggests a fix", async () => {
    const refused: readonly (readonly [string, RegExp])[] = [
      ['{"a":"1","b":{"c":"2"}}', /"b": its value is an object[^]*jq -c 'paths/],
      ['{"a":"1","n":1.0}', /"n": its value is a number[^]*map_values/],
      ['{"a":"1","":"2"}', /its key has 0 bytes/],
      ['{\n"a": "1",\n"b": ', /Cannot import the document/],
      ['{\n"key": "a",\n"value": "1"\n}', /jq -c \. FILE/],
      ['{\n"key": "a",\n"value": "1"\n}\n{\n"key": "b",\n"value": "1"\n}', /jq -c \. FILE/],
      ['{"items":[],"more":false}', /raft export \| raft import/],
      ['{"kye":"a","value":"1"}', /did you mean "key"/],
    ];
    for (const [text, message] of refused) {
      const { exit, errors, cluster } = await importText(text);
      assert.deepEqual([exit, cluster.items.size], [2, 0], text);
      assert.match(errors, message);
    }
  });

  it("accepts an empty export", async () => {
    for (const text of ["", "[]", '{"header":{"revision":1}}']) {
      assert.equal((await importText(text)).output, "imported 0 keys\n", text);
    }
  });

  it("reports the key at which a document is truncated or invalid", async () => {
    const cases: [string | Uint8Array, RegExp][] = [
      [ETCD.slice(0, 240), /key 2 cannot be imported.*truncated.*1 key was imported/s],
      [ETCD.slice(0, -13), /key 4 cannot be imported.*truncated.*3 keys were imported/s],
      [ETCD.replace("},{", "}{"), /key 2 cannot be imported/],
      [
        CONSUL.replace("aGVsbG8=", "hello"),
        /key 2 cannot be imported.*"value" field is not valid base64/s,
      ],
      ['[{"key":"a","value":"test"}]', /key 1 cannot be imported.*no "flags".*raft export/s],
      ["[1, 2]", /key 1 cannot be imported/],
      [`${ETCD}{"key":"a","value":"b"}`, /key 4 cannot be imported.*3 keys were imported/s],
      [ETCD + CONSUL, /key 4 cannot be imported.*3 keys were imported/s],
      [utf16(CONSUL).subarray(0, -1), /key 3 cannot.*not valid utf-16le.*2 keys were imported/s],
      [utf16(CONSUL).subarray(0, -21), /key 2 cannot.*not valid utf-16le.*1 key was imported/s],
      [
        utf16('{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n').subarray(0, -9),
        /line 2 cannot.*not valid utf-16le.*1 key was imported/s,
      ],
    ];
    for (const [text, wanted] of cases) {
      const { exit, errors } = await importText(text);
      assert.equal(exit, 2, errors);
      assert.match(errors, wanted);
    }
  });

  it("rejects an export without values unless --yes is given", async () => {
    // The format of `etcdctl get --keys-only -w json`.
    const keys = ETCD.replace(/,"value":"[^"]*"/g, "");
    const { exit, errors } = await importText(keys);
    assert.equal(exit, 2);
    assert.match(errors, /none of the first 3 keys has a value, .*etcdctl get --keys-only.*--yes/s);
    const cut = await importText(keys.slice(0, -30));
    assert.match(cut.errors, /key 3 cannot be imported.*truncated.*nothing was imported/s);
    const ran = await importText(keys, ["--yes"]);
    assert.equal(ran.output, "imported 3 keys\n");
    assert.deepEqual(await keysOf(ran), ["binary", "empty", "leased"]);
  });

  it("explains how to create an export if the file has another format", async () => {
    const page = new Uint8Array(64);
    page.set([0xed, 0xda, 0x0c, 0xed], 16);
    const cases: [string | Uint8Array, RegExp][] = [
      [Uint8Array.of(0x1f, 0x8b, 8, 0), /gzip-compressed.*zcat FILE \| raft import/s],
      [page, /etcd snapshot or database.*etcdutl snapshot restore.*--from-etcd.*member\/snap\/db/s],
      ["meta.json\0\0", /Consul snapshot.*consul snapshot restore FILE, .*consul kv export/s],
      ["snapshot\x01", /a raft snapshot.*raft export --snapshot FILE \| raft import/s],
      ["greeting\nhello\n", /starts with greet.*: expected JSON.*etcdctl get --prefix "" -w json/s],
      ['\n"ClusterID" : 48\n', /starts with "Clust.*: expected JSON/],
    ];
    for (const [text, wanted] of cases) {
      const { exit, errors } = await importText(text);
      assert.equal(exit, 2, errors);
      assert.match(errors, wanted);
    }
  });
});
