import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { witnessFromStatuses } from "../../../../src/client/administration/witness_view.ts";
import { UNKNOWN_WITNESS } from "../../../../src/server/node/status/witness_watch.ts";
import { NOTE_PREFIXES } from "../../../../src/base/legacy_text.ts";
import { nodeStatusFromWire } from "../../../../src/core/wire/messages/node_status.ts";
import type { Note, NoteCode } from "../../../../src/base/note_codes.ts";
import {
  noteDetail,
  noteFields,
  notesOf,
  prefixedNote,
  uncodedWarningsOf,
} from "../../../../src/core/wire/messages/status_notes.ts";
import { clientMessages } from "../wire_samples.ts";

const sample = clientMessages.find((message) => message.type === "statusAnswer")!;

/** Notes as version 2eaad0e2 sends them. Some are cut short at the end. */
const RELEASED: readonly (readonly [NoteCode, string])[] = [
  ["not_formed", "The cluster has not formed yet: it waits for node 2"],
  ["not_formed", "This node has not joined its cluster yet: no member answers"],
  ["disk_full", "no room for more of the log: 0B are free"],
  ["disk_stalled", "nothing becomes durable: the disk stands still"],
  [
    "data_directory_lost",
    '"/data" was removed or renamed while the node ran: put it back, or back up ' +
    "(raft snapshot save FILE) and replace the node",
  ],
  ["snapshot_failed", "a snapshot was of no use, look at the disk: EIO"],
  ["store_nearly_full", "The store is nearly full: the store has 9 MiB, and its quota is 10 MiB"],
  ["store_full", "The store is full, and refuses writes: the store has 10 MiB"],
  ["certificate", "its certificate expires in 20 days"],
  ["certificate", 'the certificate authority "our CA" expires in 80 days'],
  ["certificate", "the new certificate cannot be used, and the former one stays"],
  ["peer_refused", "node 2 refuses this node, which it knows with another data directory"],
  ["peer_refused", "node 2: certificate has expired"],
  ["other_cluster", 'two clusters: Node 7 belongs to cluster "a"'],
  ["other_cluster_fix", "two clusters, fix: is its own cluster meant?"],
  ["other_cluster_suspected", 'two clusters, perhaps: This node stays in cluster "a"'],
  ["voters_missing", "the cluster has 1 voter of 3: it waits for another node"],
  ["voters_missing", "node 3 has been silent for more than 5m: it waits for another node"],
  ["backup_late", "a backup is late: no verified one is known at /backups"],
  ["witness_disk", "the disk of the witness has 0B free: if a server fails, nobody may be able"],
  ["witness_filling", "the witness has used 3MiB of 4MiB"],
  ["one_copy", "one copy: only node 1 has everything"],
  ["other", "The disk is broken"],
];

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

  it("classifies the notes of an older node by their text", () => {
    const notes = notesOf({ notes: RELEASED.map(([, message]) => message) });
    assert.deepEqual(notes.map(({ code, message }) => [code, message]), RELEASED);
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
    const { alarms } = witnessFromStatuses([{ ...sample, nodeId: 2, witness }])!;
    assert.deepEqual(
      alarms.map(({ name, message }) => [name, message.startsWith(NOTE_PREFIXES[name])]),
      [["one_copy", true], ["witness_filling", true]],
    );
  });
});
