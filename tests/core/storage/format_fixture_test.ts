import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { BadDataError } from "../../../src/base/errors.ts";
import { crc32 } from "../../../src/base/crypto/checksum.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import { readIdentity } from "../../../src/core/storage/directory/identity_file.ts";
import { readBootstrap } from "../../../src/core/storage/directory/bootstrap_file.ts";
import {
  decodeHeader,
  encodeHeader,
  headerBytes,
} from "../../../src/core/storage/snapshots/snapshot_format.ts";
import { FORMAT_MAX, SPARE_FORMAT, WITNESS_FORMAT } from "../../../src/base/types.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../../../src/wire/messages/storage_codec.ts";
import {
  describeDirectory,
  describeWitness,
  FIXTURE_NODE_ID,
  FIXTURE_SEGMENT_BYTES,
  FIXTURES,
} from "./format_fixture.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

const fixtures = join(dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url))))), FIXTURES);

/** Runs `body` with a temporary copy of a fixture directory. */
async function withCopy(
  body: (path: string) => Promise<void>,
  { fixture = "v1", folder = "data" } = {},
): Promise<void> {
  const path = mkdtempSync(join(tmpdir(), "raft-format-"));
  try {
    cpSync(join(fixtures, fixture, folder), path, { recursive: true });
    await body(path);
  } finally {
    rmSync(path, { recursive: true, force: true });
  }
}

/** The fixture of each format, and the fixtures that a later release wrote in the same format. */
function fixturesFrom(first: number): { version: number; fixture: string }[] {
  const versions = Array.from({ length: FORMAT_MAX - first + 1 }, (_, at) => first + at);
  const ofFormats = versions.map((version) => ({ version, fixture: `v${version}` }));
  return [...ofFormats, { version: 8, fixture: "release-0.3.0" }];
}

const NEWER = FORMAT_MAX + 1;

/** The offsets of a file's headers and header checksum, and the checksum function. */
interface VersionedFile {
  readonly folder: string;
  readonly match: RegExp;
  readonly headers: readonly number[];
  readonly checksumAt: number;
  readonly checksum: (header: Uint8Array) => number;
}

const checked = {
  checksumAt: 28,
  checksum: (header: Uint8Array) => crc32(header.subarray(0, 28)),
};

const versionedFiles: Readonly<Record<string, VersionedFile>> = {
  "an identity": { folder: ".", match: /^identity$/, headers: [0], ...checked },
  "a hard state": { folder: ".", match: /^hard_state$/, headers: [0, 4096], ...checked },
  "a segment": {
    folder: "log",
    match: /\.segment$/,
    headers: [0],
    checksumAt: 12,
    checksum: (header) => crc32(header.subarray(16, 512), crc32(header.subarray(0, 12))),
  },
  "a snapshot": { folder: "snapshots", match: /\.snapshot$/, headers: [0], ...checked },
};

/** Gives a file the next format version, as a newer program would write it. */
function makeNewer(path: string, { folder, match, ...file }: VersionedFile): void {
  const name = readdirSync(join(path, folder)).filter((one) => match.test(one)).at(-1)!;
  const target = join(path, folder, name);
  const bytes = new Uint8Array(readFileSync(target));
  const view = new DataView(bytes.buffer);
  for (const header of file.headers) {
    view.setUint32(header + 8, NEWER, true);
    const sum = file.checksum(bytes.subarray(header));
    view.setUint32(header + file.checksumAt, sum, true);
  }
  writeFileSync(target, bytes);
}

describe("the formats on disk", () => {
  for (const { version, fixture } of fixturesFrom(1)) {
    it(`opens the directory of ${fixture} twice and finds all its data`, () =>
      withCopy(async (path) => {
        const runtime = await detectRuntime();
        const document = join(fixtures, fixture, "expected.json");
        const expected = JSON.parse(readFileSync(document, "utf8"));
        assert.deepEqual(await describeDirectory(runtime, path), expected);
        assert.deepEqual(await describeDirectory(runtime, path), expected);
        assert.ok(expected.segments.length >= 2, "a segment is sealed");
        const { identity, stateAtTheEnd } = expected;
        assert.equal(identity.formatVersion, version);
        assert.equal(identity.born, true);
        assert.equal(identity.members.length, version < SPARE_FORMAT ? 3 : 4, "with a spare");
        assert.ok(stateAtTheEnd.sessions >= 1 && stateAtTheEnd.leases.length >= 1);
        const { spares, lastId } = expected.snapshot.meta.configuration;
        if (version >= SPARE_FORMAT) assert.deepEqual([spares, lastId], [[4], 7]);
      }, { fixture }));
  }

  for (const { fixture } of fixturesFrom(WITNESS_FORMAT)) {
    it(`opens the witness directory of ${fixture}, with its base and entries`, () =>
      withCopy(async (path) => {
        const document = join(fixtures, fixture, "witness.json");
        const expected = JSON.parse(readFileSync(document, "utf8"));
        assert.deepEqual(await describeWitness(await detectRuntime(), path), expected);
        assert.equal(expected.identity.isWitness, true);
        assert.equal(expected.base.meta.isBase, true);
        assert.ok(expected.entries.length >= 3, "has entries for an unreachable server");
      }, { fixture, folder: "witness" }));
  }

  for (const { fixture } of fixturesFrom(SPARE_FORMAT)) {
    it(`reads the initial members from the \`newcomer\` file (state of an uninitialized node) of ${fixture}`, async () => {
      const folder = join(fixtures, fixture);
      const expected = JSON.parse(readFileSync(join(folder, "newcomer.json"), "utf8"));
      const found = await readBootstrap(await detectRuntime(), join(folder, "newcomer"));
      assert.deepEqual(found, expected);
      assert.equal(expected.founders.length, 3);
    });
  }

  it("reads promiseMs as null from a version 1 identity", () =>
    withCopy(async (path) => {
      assert.equal((await readIdentity(await detectRuntime(), path)).promiseMs, null);
    }));

  it("encodes configurations of a format 1 cluster exactly as version 1 did", () =>
    withCopy(async (path) => {
      const runtime = await detectRuntime();
      const directory = await openDataDirectory(runtime, { path, nodeId: FIXTURE_NODE_ID });
      const log = await directory.openLog({ segmentBytes: FIXTURE_SEGMENT_BYTES });
      const { configurations } = log.recovery;
      await log.close();
      await directory.close();
      assert.ok(configurations.length > 0);
      for (const { payload } of configurations) {
        assert.deepEqual(encodeConfiguration(decodeConfiguration(payload)), payload.slice());
      }
      const [name] = readdirSync(join(path, "snapshots"));
      const file = new Uint8Array(readFileSync(join(path, "snapshots", name!)));
      const header = file.subarray(0, headerBytes(file));
      assert.deepEqual(encodeHeader(decodeHeader(header)), header.slice());
    }));

  for (const [name, file] of Object.entries(versionedFiles)) {
    it(`refuses ${name} of a newer version, and names both versions`, () =>
      withCopy(async (path) => {
        makeNewer(path, file);
        const error = await rejectionOf(
          describeDirectory(await detectRuntime(), path),
          BadDataError,
        );
        const pattern =
          `format version is ${NEWER}, but this program supports only versions up to (1|${FORMAT_MAX})$`;
        assert.match(error.message, new RegExp(pattern));
        assert.deepEqual(error.fix, [
          "run the newer version of the program that wrote this file",
        ]);
      }));
  }
});
