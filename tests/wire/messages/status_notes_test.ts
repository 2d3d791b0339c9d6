import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { witnessFromStatuses } from "../../../src/client/administration/witness_view.ts";
import { UNKNOWN_WITNESS } from "../../../src/server/node/status/witness_watch.ts";
import { NOTE_PREFIXES } from "../../../src/base/message_text.ts";
import { nodeStatusFromWire } from "../../../src/wire/messages/node_status.ts";
import type { Note } from "../../../src/base/note_codes.ts";
import {
  noteDetail,
  noteFields,
  notesOf,
  prefixedNote,
  uncodedWarningsOf,
} from "../../../src/wire/messages/status_notes.ts";
import { clientMessages } from "../wire_samples.ts";

const sample = clientMessages.find((message) => message.type === "statusAnswer")!;

describe("notesOf", () => {
  it("returns a node's status notes and their codes, but not its warnings, from either a status response or a NodeStatus", () => {
    const notes: Note[] = [
      { code: "disk_full", message: "a" },
      { code: "other", message: "one copy: b" },
    ];
    const sent = { ...sample, ...noteFields(notes), warnings: ["c"] };
    assert.deepEqual([notesOf(sent), notesOf(nodeStatusFromWire(sent))], [notes, notes]);
  });

  it("finds an info note among the warnings, where older clients do not count it as a problem", () => {
    const info: Note = { code: "work_unresolved", message: "a" };
    const problem: Note = { code: "disk_full", message: "b" };
    const sent = { ...sample, ...noteFields([info, problem], ["c"]) };
    assert.deepEqual([sent.notes, sent.noteCodes![0]], [["b"], "disk_full"]);
    for (const status of [sent, nodeStatusFromWire(sent)]) {
      assert.deepEqual([notesOf(status), uncodedWarningsOf(status)], [[problem, info], ["c"]]);
    }
  });
});

describe("the message prefixes by which older clients recognize status notes", () => {
  it("are at the start of the notes about another cluster, and noteDetail strips them", () => {
    const notes = (["other_cluster", "other_cluster_fix", "other_cluster_suspected"] as const)
      .map((code) => prefixedNote(code, "a"));
    assert.deepEqual(
      notes.map(({ message }) => message),
      ["two clusters: a", "two clusters, fix: a", "two clusters, perhaps: a"],
    );
    assert.deepEqual(notes.map(noteDetail), ["a", "a", "a"]);
    assert.equal(noteDetail({ code: "one_copy", message: "one copy: a" }), "one copy: a");
  });

  it("still start the messages of the witness alarms one_copy and witness_filling", () => {
    const witness = { ...UNKNOWN_WITNESS, id: 2, storedBytes: 3, storeBytesMax: 4 };
    const members = [1, 2, 3].map((id) => ({ id, voter: id === 1, reachable: true }));
    const { alarms } = witnessFromStatuses([{ ...sample, nodeId: 2, members, witness }])!;
    assert.deepEqual(
      alarms.map(({ name, message }) => [name, message.startsWith(NOTE_PREFIXES[name])]),
      [["one_copy", true], ["witness_filling", true]],
    );
  });
});
