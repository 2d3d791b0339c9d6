/** The place in S3, against a mock on loopback; time passes when the test says so. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import type { PlaceVisit } from "../../src/backup/backup_place.ts";
import { credentialsOf, parseCredentials } from "../../src/backup/s3_credentials.ts";
import { s3Place } from "../../src/backup/s3_place.ts";
import { S3_PART_BYTES, S3_TIMEOUT_MS } from "../../src/limits.ts";
import { HandClock } from "../hand_clock.ts";
import { S3Mock } from "./s3_mock.ts";

const CREDENTIALS = { accessKeyId: "KEY-ID", secretAccessKey: "very/secret=" };
const PREFIX = "a b&c's+/";

interface World {
  readonly mock: S3Mock;
  readonly place: PlaceVisit;
  readonly clock: HandClock;
  readonly stopping: AbortController;
}

function itWithStore(name: string, body: (world: World) => Promise<void>): void {
  it(name, async () => {
    const [mock, clock, stopping] = [new S3Mock(), new HandClock(), new AbortController()];
    const { setTimer } = clock;
    // Pauses between attempts take no time; deadlines wait for the test.
    clock.setTimer = (callback, delayMs) => {
      if (delayMs < S3_TIMEOUT_MS) queueMicrotask(callback);
      return setTimer(callback, delayMs);
    };
    const place = s3Place({
      ...{ name: "s3://bucket", bucketUrl: `${await mock.start()}/bucket`, prefix: PREFIX },
      ...{ region: "here", clock, credentials: () => Promise.resolve(CREDENTIALS) },
    }).visit(stopping.signal);
    try {
      await body({ mock, place, clock, stopping });
      assert.equal(clock.waiting, 0);
    } finally {
      await mock.close();
    }
  });
}

const large = Buffer.alloc(S3_PART_BYTES + 5, "0123456");
const LARGE = { totalBytes: large.length, chunks: [large.subarray(0, 9), large.subarray(9)] };
const SMALL = { totalBytes: 3, chunks: [Uint8Array.of(1, 2, 3)] };
const failure = (code: string, words = ""): string =>
  `<Error><Code>${code}</Code><Message>${words}</Message></Error>`;

describe("s3Place", () => {
  itWithStore("writes, lists page by page, reads and removes", async ({ place }) => {
    for (const name of ["x=1", "x=2", "y", "x=3", "x=4"]) await place.write(name, SMALL);
    await place.remove("x=2");
    const listed = ["x=1", "x=3", "x=4"].map((name) => ({ name, bytes: 3 }));
    assert.deepEqual(await place.list("x"), listed);
    assert.deepEqual([...await place.read("y", { offset: 1, bytes: 9 })], [2, 3]);
  });

  itWithStore("sends a large file in parts, and one again that failed", async ({ mock, place }) => {
    mock.fault = () => mock.asked.length === 3 ? [503, failure("SlowDown")] : undefined;
    await place.write("large", LARGE);
    const parts = Array(3).fill("PUT partNumber");
    assert.deepEqual(mock.asked, ["POST uploads", ...parts, "POST uploadId"]);
    assert.ok(mock.objects.get(`${PREFIX}large`)!.equals(large));
  });

  const endings = [
    ["the store is full", "PUT partNumber", [507, failure("Full")], /answers 507 Full/],
    ["its end fails behind a 200", "POST uploadId", [200, failure("Oops")], /answers 200 Oops/],
  ] as const;
  for (const [why, at, reply, message] of endings) {
    itWithStore(`aborts an upload where ${why}`, async ({ mock, place }) => {
      mock.fault = (kind) => kind === at ? reply : undefined;
      await assert.rejects(place.write("large", LARGE), message);
      assert.deepEqual([mock.uploads.size, mock.objects.size], [0, 0]);
    });
  }

  itWithStore("aborts an upload that is stopped", async ({ mock, place, stopping }) => {
    mock.fault = (kind) => kind === "PUT partNumber" ? (stopping.abort(), "silent") : undefined;
    await assert.rejects(place.write("large", LARGE), { name: "AbortError" });
    assert.deepEqual([mock.uploads.size, mock.objects.size], [0, 0]);
  });

  itWithStore("finds and discards what a dead writer has begun", async ({ mock, place }) => {
    mock.uploads.set("7", { key: `${PREFIX}left`, parts: [] });
    const [left] = await place.listUnfinished("");
    await left!.discard();
    assert.deepEqual([left!.name, mock.uploads.size], ["left", 0]);
  });

  itWithStore("gives up on a store that is silent", async ({ mock, place, clock }) => {
    mock.fault = () => (clock.advance(clock.atMs + S3_TIMEOUT_MS), "silent");
    await assert.rejects(place.list(""), /no answer within 30s/);
    assert.equal(mock.asked.length, 3);
  });

  itWithStore("repeats no credentials that a refusal has", async ({ mock, place }) => {
    mock.fault = () => [403, failure("AccessDenied", "not KEY-ID with very/secret=")];
    await assert.rejects(place.list(""), /answers 403 AccessDenied: not \*\*\* with \*\*\*$/);
    assert.equal(mock.asked.length, 1);
  });

  itWithStore("follows no redirection", async ({ mock, place }) => {
    mock.fault = () => [307];
    await assert.rejects(place.list(""), /answers 307/);
    assert.equal(mock.asked.length, 1);
  });

  itWithStore("takes the page of another server for no empty listing", async ({ mock, place }) => {
    mock.fault = () => [200, "<html>Log in</html>"];
    await assert.rejects(place.list(""), /not a listing of S3/);
  });
});

describe("the credentials for S3", () => {
  const files = [
    "[default]\r\naws_access_key_id = KEY-ID\r\naws_secret_access_key = very/secret=\r\n",
    "# ours\nexport RAFT_S3_ACCESS_KEY_ID='KEY-ID'\nAWS_SECRET_ACCESS_KEY=\"very/secret=\"",
  ];

  it("are read from a file of the AWS tools, or of variables", () => {
    for (const text of files) assert.deepEqual(parseCredentials(text, "f"), CREDENTIALS);
    assert.throws(() => parseCredentials(files.join("\n"), "f"), /several profiles/);
  });

  it("are taken from no variables of others, and not repeated where they are bad", () => {
    const others = { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b" };
    assert.throws(() => credentialsOf(others, "here"), /no access key id in here/);
    const isDiscreet = ({ message }: Error): boolean => !message.includes("cret");
    assert.throws(() => credentialsOf({ RAFT_S3_ACCESS_KEY_ID: "se\ncret" }, "here"), isDiscreet);
  });
});
