/** Reads the files and messages of a cluster with a past, as each release wrote them. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { detectRuntime, KeyValueClient, Raft } from "../../mod.ts";
import { readBootstrap } from "../../src/core/storage/directory/bootstrap_file.ts";
import { openDataDirectory } from "../../src/core/storage/directory/data_directory.ts";
import * as layouts from "../../src/wire/format/generated/layouts.ts";
import type { StructLayout } from "../../src/wire/format/message_check.ts";
import { viewFlat, viewFramed } from "../../src/wire/format/struct_view.ts";
import { decodeClientMessage } from "../../src/wire/messages/client_codec.ts";
import { decodeKvResult } from "../../src/wire/key_value/kv_codec.ts";
import { decodeKvCommand } from "../../src/wire/key_value/kv_request_decoder.ts";
import { decodePeerFrame } from "../../src/core/transport/peer_codec.ts";
import {
  decodeConfiguration,
  decodeHardState,
  decodeIdentity,
  decodeSnapshotHeader,
  decodeStartupState,
  decodeUpgradeStamp,
} from "../../src/wire/messages/storage_codec.ts";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import {
  describeAllFields,
  type MessageKind,
  PAST_KEYS,
  PREVIOUS_RELEASE,
  type ReleasedMessage,
  RELEASES,
  SEGMENT_BYTES,
  toJson,
} from "./release_messages.ts";
import { parseSchemas } from "./schema_rules.ts";
import { setFields } from "./set_fields.ts";

interface Reader {
  readonly decode: (bytes: Uint8Array) => unknown;
  readonly layout: StructLayout;
  readonly isFlat?: true;
}

const READERS: Readonly<Record<MessageKind, Reader>> = {
  identity: { decode: decodeIdentity, layout: layouts.storageIdentityLayout },
  newcomer: { decode: decodeStartupState, layout: layouts.storageNewcomerLayout },
  hardState: { decode: decodeHardState, layout: layouts.storageHardStateLayout },
  configuration: { decode: decodeConfiguration, layout: layouts.storageConfigurationLayout },
  stamp: { decode: decodeUpgradeStamp, layout: layouts.storageConfigurationLayout },
  snapshotHeader: { decode: decodeSnapshotHeader, layout: layouts.storageSnapshotHeaderLayout },
  handshake: { decode: decodePeerFrame, layout: layouts.peerPeerMessageLayout },
  status: { decode: decodeClientMessage, layout: layouts.clientClientMessageLayout },
  command: { decode: decodeKvCommand, layout: layouts.kvCommandLayout, isFlat: true },
  result: { decode: decodeKvResult, layout: layouts.kvResultLayout, isFlat: true },
};

/** Today's names for the fields that a release named differently. */
const RENAMED: Readonly<Record<string, string>> = {
  requestId: "correlationId",
  earlierId: "survivorId",
  laterId: "cloneId",
  earlierAddress: "survivorAddress",
  laterAddress: "cloneAddress",
};

const HANDSHAKE_STRUCT = /^peer\.(?:Hello|HelloReply|NodeProcess|LogState|ClonePair)$/;
/** Commands are stored in the log, and their results in snapshots. */
const STORED_STRUCT = /^(?:storage|kv)\./;
/** Only queries and watches use these parts of kv.capnp. */
const NEVER_STORED = /^(?:Query|Watch|Change|Copy|CopiedEntry|Result\.copy)\b/;

const runtime = await detectRuntime();

function bytesOf({ base64 }: ReleasedMessage): Uint8Array {
  return new Uint8Array(Buffer.from(base64, "base64"));
}

/** Compares JSON data. Today's objects may have more properties than those of a release. */
function assertContains(actual: unknown, expected: unknown, path: string): void {
  if (typeof expected !== "object" || expected === null) {
    return assert.deepEqual({ [path]: actual }, { [path]: expected });
  }
  assert.ok(typeof actual === "object" && actual !== null, `${path} is missing`);
  if (Array.isArray(expected)) assert.equal(Reflect.get(actual, "length"), expected.length, path);
  for (const [name, value] of Object.entries(expected)) {
    assertContains(Reflect.get(actual, RENAMED[name] ?? name), value, `${path}.${name}`);
  }
}

/** Returns the fields of the stored structs and of the handshake, named as in `setFields`. */
function requiredFields(schemas: string): string[] {
  return parseSchemas(schemas)
    .filter(({ owner }) => STORED_STRUCT.test(owner) || HANDSHAKE_STRUCT.test(owner))
    .filter(({ type }) => type !== "" && type !== "Void")
    .map(({ owner, name }) => {
      const [, struct] = owner.split(".");
      return `${struct}.${RENAMED[name] ?? name.replaceAll("union.", "")}`;
    })
    .filter((name) => !NEVER_STORED.test(name));
}

function testRelease(release: string): void {
  const fixtures = fileURLToPath(new URL(release, RELEASES));
  const isPrevious = release === PREVIOUS_RELEASE;
  const textOf = (name: string): string => readFileSync(join(fixtures, name), "utf8");
  const messages = textOf("messages.jsonl").trimEnd().split("\n")
    .map((line): ReleasedMessage => JSON.parse(line))
    // A status is not stored, and a node of an older release is refused before it sends one.
    .filter(({ kind }) => isPrevious || kind !== "status");

  it("has messages that decode to the release's own values", () => {
    for (const message of messages) {
      const decoded = READERS[message.kind].decode(bytesOf(message));
      assertContains(toJson(decoded), message.value, message.kind);
    }
  });

  if (isPrevious) {
    it("has messages that set every field of the stored structs and the handshake", () => {
      const set = new Set(messages.flatMap((message) => {
        const { layout, isFlat } = READERS[message.kind];
        const view = isFlat ? viewFlat : viewFramed;
        return [...setFields(view(bytesOf(message), layout), layout)];
      }));
      assert.deepEqual(requiredFields(textOf("schemas.txt")).filter((name) => !set.has(name)), []);
    });
  }

  it("has a directory that opens with all of its fields", async () => {
    using folder = temporaryFolder();
    cpSync(join(fixtures, "all_fields"), folder.path, { recursive: true });
    const newcomer = messages.find(({ kind }) => kind === "newcomer")?.value ?? null;
    assertContains(await readBootstrap(runtime, folder.path), newcomer, "newcomer");
    const described = await describeAllFields(runtime, openDataDirectory, folder.path);
    assertContains(described, JSON.parse(textOf("all_fields.json")), "directory");
  });

  it("has a restored and recovered node that serves its keys, and accepts a write", async () => {
    using folder = temporaryFolder();
    cpSync(join(fixtures, "past"), folder.path, { recursive: true });
    const raft = await Raft.start({
      nodeId: 1,
      dataPath: folder.path,
      listen: "127.0.0.1:0",
      formation: { kind: "existing" },
      segmentBytes: SEGMENT_BYTES,
    });
    try {
      const store = new KeyValueClient(raft.client);
      await store.put("today", "today");
      for (const key of [...PAST_KEYS, "today"]) {
        assert.equal(new TextDecoder().decode((await store.get(key)).value), key);
      }
    } finally {
      await raft.stop();
    }
  });
}

for (const release of readdirSync(RELEASES)) {
  describe(`release ${release}`, () => testRelease(release));
}
