import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { BlackBox } from "../../../src/server/black_box/black_box.ts";
import { putUint32 } from "../../../src/base/bytes.ts";
import type { Consensus } from "../../../src/core/consensus/consensus.ts";
import type { Input } from "../../../src/core/consensus/input.ts";
import { BadDataError, InvalidRequestError } from "../../../src/base/errors.ts";
import { openIncident } from "../../../src/tools/incident/incident_file.ts";
import { makeIncident } from "../../../src/tools/incident/make_incident.ts";
import { replayIncident } from "../../../src/tools/incident/replay_incident.ts";
import { BLACK_BOX_BYTES_MIN } from "../../../src/base/limits.ts";
import { crc32 } from "../../../src/base/crypto/checksum.ts";
import type { Clock } from "../../../src/base/runtime/runtime.ts";
import { configurationOf } from "../../../src/base/types.ts";
import { turnsOf } from "./simulated_incident.ts";

const PLANTED = "planted";
const ID = "abcdef".padEnd(32, "7");

/**
 * A single-node leader with a flight recorder. Text in its inputs contains `PLANTED`, to detect
 * leaks.
 */
class RecordedNode {
  nowMs = 0;
  readonly box: BlackBox;
  readonly core: Consensus;

  constructor(clusterId = ID) {
    const clock = { nowMs: () => this.nowMs, wallMs: () => 1e12 + this.nowMs } as Clock;
    this.box = new BlackBox({ clock, bytesMax: BLACK_BOX_BYTES_MIN });
    const configuration = configurationOf(
      [{ id: 1, address: `${PLANTED}:7238`, instanceId: ID }],
      1,
    );
    const log = { baseIndex: 0, baseTerm: 0, lastIndex: 1, termRuns: [{ term: 1, firstIndex: 1 }] };
    const timing = { heartbeatMs: 100, electionTimeoutMs: 1_000 };
    this.core = this.box.createCore({
      nodeId: 1,
      instanceId: ID,
      currentTerm: 1,
      votedFor: 0,
      commitIndex: 0,
      ...log,
      configurations: [{ index: 1, configuration }],
    }, { nodeId: 1, clusterId, instanceId: ID, version: `1.2.3-${PLANTED}`, ...timing });
    this.core.takeEffects();
    this.turn({ type: "timer", timer: "election" });
    this.turn({ type: "durable", sequence: 2 });
    this.turn({ type: "propose", kind: 2, count: 3, bytes: 300, source: PLANTED });
    this.turn({ type: "durable", sequence: 4 });
  }

  turn(input: Input): void {
    this.nowMs += 10;
    this.core.step(input);
    this.core.takeEffects();
  }

  add(address: string): void {
    const changes = [{ action: "addLearner", id: 2, address, instanceId: "" }] as const;
    this.turn({ type: "changeMembership", changes, force: false, source: { by: PLANTED } });
  }

  get given() {
    return { source: "node 1", pages: this.box.read(0).bytes };
  }

  async text(options = {}): Promise<string> {
    return gunzipSync((await makeIncident([this.given], options)).bytes).toString();
  }
}

const bytesOf = (text: string) => new TextEncoder().encode(text);

/** Any JSON value. A test may give a record a shape that its type forbids. */
type Json = ReturnType<typeof JSON.parse>;

interface ParsedIncident {
  readonly header: Json;
  readonly turns: { track: number; atMs: number; records: Json[]; causes?: number[] }[];
}

/** Returns the node's incident file, without compression, after `edit` has changed its content. */
async function editedIncident(
  node: RecordedNode,
  edit: (incident: ParsedIncident) => void,
): Promise<Uint8Array> {
  const [header, ...lines] = (await node.text()).trim().split("\n").map((line) => JSON.parse(line));
  const turns = lines.map(([track, atMs, records, causes]) => ({ track, atMs, records, causes }));
  edit({ header, turns });
  const edited = turns.map((
    { track, atMs, records, causes = [] },
  ) => [track, atMs, records, causes]);
  return bytesOf([header, ...edited].map((line) => `${JSON.stringify(line)}\n`).join(""));
}

/** Changes the version of the first page, and corrects its checksum. pages.ts has the layout. */
function setPageVersion(pages: Uint8Array, version: number): void {
  const offsets = { checksum: 0, version: 4, contentLength: 6, content: 28 };
  const view = new DataView(pages.buffer, pages.byteOffset);
  view.setUint8(offsets.version, version);
  const contentEnd = offsets.content + view.getUint16(offsets.contentLength, true);
  putUint32(pages, offsets.checksum, crc32(pages.subarray(offsets.version, contentEnd)));
}

describe("makeIncident", () => {
  it("redacts addresses, ids and text without changing the replay", async () => {
    const node = new RecordedNode();
    for (const address of [PLANTED, `${PLANTED}:7238`, `other-${PLANTED}:7238`]) node.add(address);
    const hello = { instanceId: ID, formatMax: 1, holdsFormat: false, clusterName: PLANTED };
    node.turn({ type: "peerReached", peer: 2, formatWord: hello });
    node.box.event("disk_full", { reason: PLANTED, address: PLANTED, port: 7238, index: 5 });
    await node.box.close(new BadDataError(PLANTED, [PLANTED]));
    const text = await node.text();
    assert.doesNotMatch(text, /planted|abcdef|7238/);
    const results = [...text.matchAll(/"of":"change","result":"(\w+)"/g)].map(([, word]) => word);
    assert.deepEqual(results, ["invalid", "refused"]);
    assert.deepEqual((await replayIncident(bytesOf(text))).findings, []);
  });

  it("includes the nodes' addresses only if hasNames is set, and then only in the header line", async () => {
    const [header, ...lines] = (await new RecordedNode().text({ hasNames: true })).split("\n");
    assert.deepEqual(JSON.parse(header!).names, { 1: `${PLANTED}:7238` });
    assert.doesNotMatch(lines.join(), /planted/);
  });

  it("uses the longest recording if a node is given more than once", async () => {
    const node = new RecordedNode();
    const early = node.given;
    node.add("other:1");
    const { header } = await makeIncident([node.given]);
    assert.deepEqual((await makeIncident([early, node.given, early])).header, header);
  });

  it("rejects recordings of two clusters", async () => {
    const recordings = [new RecordedNode().given, new RecordedNode("b").given];
    await assert.rejects(makeIncident(recordings), InvalidRequestError);
  });

  it("skips a recording without data, unless it is the only one", async () => {
    const { given } = new RecordedNode();
    const empty = { source: "node 2", pages: new Uint8Array(8_192) };
    await assert.rejects(makeIncident([empty]), /no flight recorder data in node 2/);
    assert.deepEqual((await makeIncident([empty, given])).nodeIds, [null, 1]);
  });

  it("rejects a recording of a newer version", async () => {
    const { given } = new RecordedNode();
    setPageVersion(given.pages, 2);
    await assert.rejects(makeIncident([given]), /a newer release wrote it/);
  });
});

describe("openIncident", () => {
  it("rejects a file that is not an incident, is too new, or is damaged", async () => {
    const node = new RecordedNode();
    const { bytes } = await makeIncident([node.given]);
    const tooNew = await editedIncident(node, ({ header }) => header.incident = 2);
    const withoutLastTurn = await editedIncident(node, ({ turns }) => turns.pop());
    const withUnknownTrack = await editedIncident(node, ({ turns }) => turns[2]!.track = 1);
    const cases: [Uint8Array, RegExp][] = [
      [new Uint8Array(0), /is not an incident file/],
      [node.given.pages, /is not an incident file/],
      [tooNew, /format version 2, .* only up to 1/],
      [bytes.subarray(0, bytes.length - 20), /damaged/],
      [withoutLastTurn, /it has 5 records, expected 6/],
      [withUnknownTrack, /line 4 is not a valid record/],
    ];
    for (const [file, message] of cases) {
      await assert.rejects(turnsOf(file), { name: "BadDataError", message });
    }
  });

  it("reads a file of format version 1, and the file replays without a crash", async () => {
    const file = readFileSync(new URL("killed_leader.incident", import.meta.url));
    assert.deepEqual((await openIncident(file)).header.tracks, [1, 2, 3]);
    const { counts, inputsCount } = await replayIncident(file);
    assert.deepEqual([counts.breaks, inputsCount > 100], [0, true]);
  });
});

describe("replayIncident", () => {
  it("reports the input at which the core diverges from the recording", async () => {
    const file = await editedIncident(new RecordedNode(), ({ header, turns }) => {
      // A row has its kind, and then the fields that the header names.
      const row = turns.at(-1)!.records.find((one) => header.rows[one[0]]?.startsWith("effects:"));
      row[header.rows[row[0]].split(" ").indexOf("commitIndex")] -= 1;
    });
    assert.deepEqual((await replayIncident(file)).findings, [{
      kind: "differs",
      nodeId: 1,
      atMs: 40,
      inputs: ['{"type":"durable","sequence":4}'],
      recorded: "effects: commitIndex is 4",
      today: "effects: commitIndex is 5",
    }]);
  });

  it("detects a state difference at a checkpoint, and continues from there", async () => {
    const node = new RecordedNode();
    for (let i = 0; i < 1_000; i += 1) node.turn({ type: "timer", timer: "heartbeat" });
    const file = await editedIncident(node, ({ turns }) => {
      const { checkpoint } = turns.flatMap(({ records }) => records).find((one) => one.checkpoint);
      checkpoint.fields.waitHeartbeats = 2;
    });
    const { findings, inputsCount } = await replayIncident(file);
    assert.equal(findings[0]?.recorded, "fields.waitHeartbeats is 2");
    assert.equal(inputsCount, 1_004);
  });

  it("reproduces a recorded crash until the bug is fixed", async () => {
    const node = new RecordedNode();
    assert.throws(() => node.turn({ type: "compacted", index: 99 }), /appliable/);
    await node.box.close(null);
    const [found] = (await replayIncident(bytesOf(await node.text()))).findings;
    assert.equal(found?.kind, "breaks");
    assert.match(found.today, /compacted up to 99/);
    // Simulate a bug fix by substituting an input that the current core accepts.
    const fixed = await editedIncident(node, ({ turns }) => {
      const records = turns.flatMap(({ records }) => records);
      records.find(({ input }) => input?.type === "compacted").input.index = 2;
    });
    const { counts } = await replayIncident(fixed);
    assert.deepEqual(counts, { differs: 0, breaks: 0, mended: 1 });
  });
});

it("replays a recording of release 0.11.0 in format 1 without a difference", async () => {
  const path = new URL("../../testdata/incidents/0.11.0-held.incident", import.meta.url);
  const { inputsCount, findings } = await replayIncident(new Uint8Array(readFileSync(path)));
  assert.deepEqual([inputsCount, findings], [220, []]);
});
