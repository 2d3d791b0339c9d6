/** Tests the S3 backup destination against a loopback mock, with a manual clock. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { describe, it } from "node:test";
import type { DestinationIo } from "../../../../src/server/backup/destination/destination.ts";
import { isMissing } from "../../../../src/server/backup/destination/file_head.ts";
import { s3Destination } from "../../../../src/server/backup/s3/s3_destination.ts";
import { RaftError } from "../../../../src/base/errors.ts";
import {
  S3_ATTEMPTS_MAX,
  S3_BACKOFF_MS_MAX,
  S3_OUTAGE_MS_MAX,
  S3_PART_BYTES,
  S3_THROTTLED_MS_MAX,
  S3_TIMEOUT_MS,
} from "../../../../src/base/limits.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import {
  canStreamWithLength,
  type EnvironmentProxy,
} from "../../../../src/base/runtime/fetch_behavior.ts";
import { TestAuthority } from "../../../e2e/kit/certificates.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";
import { type Fault, type Reply, S3Mock } from "../s3_mock.ts";
import { rejectionOf } from "../../../kit/rejection_of.ts";

const CREDENTIALS = { accessKeyId: "KEY-ID", secretAccessKey: "very/secret=" };
const PREFIX = "a b&c's+/";

interface World {
  readonly mock: S3Mock;
  readonly destination: DestinationIo;
  /** The same destination, opened with `failsFast`. */
  readonly polling: DestinationIo;
  readonly clock: ManualClock;
  readonly stopping: AbortController;
  /** The delays between attempts. */
  readonly pausesMs: number[];
  /** The credentials of the next attempt. */
  readonly credentials: typeof CREDENTIALS;
}

const runtime = await detectRuntime();

function itWithStore(
  name: string,
  body: (world: World) => Promise<void>,
  { proxy = null, startServer }: {
    readonly proxy?: EnvironmentProxy | null;
    /** Returns the URL of a server that replaces the mock. */
    readonly startServer?: () => Promise<string>;
  } = {},
): void {
  it(name, async () => {
    const [mock, clock, stopping] = [new S3Mock(), new ManualClock(), new AbortController()];
    const { setTimer } = clock;
    const pausesMs: number[] = [];
    const credentials = { ...CREDENTIALS };
    // Retry delays are skipped. Timeouts fire only if the test advances the clock.
    clock.setTimer = (callback, delayMs) => {
      if (delayMs < S3_TIMEOUT_MS) {
        queueMicrotask(callback);
        pausesMs.push(delayMs);
        clock.atMs += delayMs;
      }
      return setTimer(callback, delayMs);
    };
    clock.defer = queueMicrotask.bind(globalThis);
    const mockUrl = await mock.start();
    const bucket = s3Destination({
      name: "s3://bucket",
      bucketUrl: `${await startServer?.() ?? mockUrl}/bucket`,
      prefix: PREFIX,
      pagesMax: 3,
      region: "here",
      clock,
      random: { uint32: () => 2 ** 31, fill: (target) => target },
      credentials: () => Promise.resolve({ ...credentials }),
      streamsUploads: canStreamWithLength(runtime),
      proxy,
    });
    const destination = bucket.open(stopping.signal);
    const polling = bucket.open(stopping.signal, { failsFast: true });
    try {
      await body({ mock, destination, polling, clock, stopping, pausesMs, credentials });
      assert.equal(clock.waiting, 0);
    } finally {
      await mock.close();
    }
  });
}

const large = Buffer.alloc(S3_PART_BYTES + 5, "0123456");
const LARGE = { totalBytes: large.length, chunks: [large.subarray(0, 9), large.subarray(9)] };
const SMALL = { totalBytes: 3, chunks: [Uint8Array.of(1, 2, 3)] };
const failure = (code: string, text = ""): string =>
  `<Error><Code>${code}</Code><Message>${text}</Message></Error>`;

describe("s3Destination", () => {
  itWithStore("lists several pages after a name", async ({ mock, destination }) => {
    const names = Array.from({ length: mock.pageItems + 2 }, (_, at) => `f${1_000_000 + at}`);
    for (const name of names) mock.objects.set(PREFIX + name, Buffer.of(1));
    const listed = await destination.list("f", names[0]);
    assert.deepEqual(listed.map(({ name }) => name), names.slice(1));
  });

  itWithStore("writes, lists with pagination, reads and removes files", async ({ destination }) => {
    for (const name of ["x=1", "x=2", "y", "x=3", "x=4"]) await destination.write(name, SMALL);
    await destination.remove("x=2");
    const listed = ["x=1", "x=3", "x=4"].map((name) => ({ name, bytes: 3 }));
    assert.deepEqual(await destination.list("x"), listed);
    assert.deepEqual([...await destination.read("y", { offset: 1, bytes: 9 })], [2, 3]);
  });

  itWithStore("reads an empty object as a directory does", async ({ mock, destination }) => {
    mock.fault = () => [416, failure("InvalidRange"), { "content-range": "bytes */0" }];
    assert.equal((await destination.read("a", { offset: 0, bytes: 9 })).length, 0);
    mock.fault = () => [416, "from a proxy"];
    await assert.rejects(destination.read("a", { offset: 0, bytes: 9 }), { code: "refused" });
  });

  itWithStore(
    "limits a folder's listing only if its pages repeat",
    async ({ mock, destination }) => {
      mock.fault = () => {
        const item = `<Contents><Key>${PREFIX}a/${Math.min(mock.calls.length, 5)}</Key></Contents>`;
        const next =
          "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>";
        return [200, `<ListBucketResult>${item}${next}</ListBucketResult>`];
      };
      const names = new Set<string>();
      await assert.rejects(async () => {
        for await (const [name] of destination.listFolder("a/", "")) names.add(name!);
      }, { code: "refused" });
      assert.equal(names.size, 5);
      await assert.rejects(destination.list(""), { code: "refused" });
    },
  );

  itWithStore("sorts a folder that is listed in no order", async ({ mock, destination }) => {
    const pages = [[5, 3], [4, 1], [2]];
    mock.fault = () => {
      const items = pages.shift()!.map((key) =>
        `<Contents><Key>${PREFIX}a/${key}</Key></Contents>`
      );
      const next = `<IsTruncated>${pages.length > 0}</IsTruncated>` +
        "<NextContinuationToken>t</NextContinuationToken>";
      return [200, `<ListBucketResult>${items.join("")}${next}</ListBucketResult>`];
    };
    const names = [];
    for await (const page of destination.listFolder("a/", "")) names.push(...page);
    assert.deepEqual(names, ["a/1", "a/2", "a/3", "a/4", "a/5"]);
  });

  itWithStore("skips the start of a listing", async ({ destination }) => {
    for (const name of ["a.1", "a.2", "a.3", "b"]) await destination.write(name, SMALL);
    assert.deepEqual(await destination.list("a.", "a.2"), [{ name: "a.3", bytes: 3 }]);
  });

  itWithStore("skips the start of a folder's listing", async ({ destination }) => {
    for (const name of ["a/1", "a/3", "a/4", "a/5", "b"]) await destination.write(name, SMALL);
    const names = [];
    for await (const page of destination.listFolder("a/", "a/2")) names.push(...page);
    assert.deepEqual(names, ["a/3", "a/4", "a/5"]);
  });

  itWithStore(
    "uploads a large file in parts, and retries a failed part",
    async ({ mock, destination }) => {
      mock.fault = () => mock.calls.length === 3 ? [503, failure("SlowDown")] : undefined;
      await destination.write("large", LARGE);
      const parts = Array(3).fill("PUT partNumber");
      assert.deepEqual(mock.calls, ["POST uploads", ...parts, "POST uploadId"]);
      assert.ok(mock.objects.get(`${PREFIX}large`)!.equals(large));
    },
  );

  const endings = [
    ["the store is full", "PUT partNumber", [507, failure("Full")], /returned 507 Full/],
    ["its end fails behind a 200", "POST uploadId", [200, failure("Oops")], /returned 200 Oops/],
  ] as const;
  for (const [why, at, reply, message] of endings) {
    itWithStore(`aborts an upload if ${why}`, async ({ mock, destination }) => {
      mock.fault = (kind) => kind === at ? reply : undefined;
      await assert.rejects(destination.write("large", LARGE), message);
      assert.deepEqual([mock.uploads.size, mock.objects.size], [0, 0]);
    });
  }

  itWithStore("aborts an upload on shutdown", async ({ mock, destination, stopping }) => {
    mock.fault = (kind) => kind === "PUT partNumber" ? (stopping.abort(), "silent") : undefined;
    await assert.rejects(destination.write("large", LARGE), { name: "AbortError" });
    assert.deepEqual([mock.uploads.size, mock.objects.size], [0, 0]);
  });

  itWithStore("lists and discards unfinished uploads", async ({ mock, destination }) => {
    mock.uploads.set("7", { key: `${PREFIX}left`, parts: [] });
    const [left] = await destination.listUnfinished("");
    await left!.discard();
    assert.deepEqual([left!.name, mock.uploads.size], ["left", 0]);
  });

  itWithStore("times out if the store never responds", async ({ mock, destination, clock }) => {
    mock.fault = () => (clock.advance(clock.atMs + S3_TIMEOUT_MS), "silent");
    await assert.rejects(destination.list(""), { code: "ETIMEDOUT" });
    assert.equal(mock.calls.length, 3);
  });

  itWithStore("redacts credentials in an error response", async ({ mock, destination }) => {
    mock.fault = () => [403, failure("AccessDenied", "not KEY-ID with very/secret=")];
    await assert.rejects(
      destination.list(""),
      /returned 403 AccessDenied: not \*\*\* with \*\*\*$/,
    );
    assert.equal(mock.calls.length, 1);
  });

  itWithStore("does not follow redirects", async ({ mock, destination }) => {
    mock.fault = () => [307];
    await assert.rejects(destination.list(""), /returned 307/);
    assert.equal(mock.calls.length, 1);
  });

  itWithStore("does not treat an HTML page as an empty listing", async ({ mock, destination }) => {
    mock.fault = () => [200, "<html>Log in</html>"];
    await assert.rejects(destination.list(""), /not return a valid S3 listing/);
  });
});

describe("reads from S3", () => {
  const FILE = "0123456789";
  const range = (
    from: number,
    to: number,
  ): Reply => [200, FILE.slice(from, to + 1), {
    "content-range": `bytes ${from}-${to}/${FILE.length}`,
  }];
  const read = async (destination: DestinationIo): Promise<string> =>
    new TextDecoder().decode(await destination.read("file", { offset: 4, bytes: 5 }));
  const stores: Readonly<Record<string, (from: number, to: number) => Reply>> = {
    "the requested range with status 200": range,
    "a range that starts earlier": (_, to) => range(2, to),
    "responses of two bytes each": (from) => range(from, from + 1),
    "the whole file": () => [200, FILE],
    "the whole file with the Content-Range of the requested part": (
      from,
      to,
    ) => [200, FILE, range(from, to)[2]!],
  };
  for (const [what, reply] of Object.entries(stores)) {
    itWithStore(`accept ${what}`, async ({ mock, destination }) => {
      mock.fault = (_, { headers }) => {
        const [from, to] = headers.range!.match(/\d+/g)!.map(Number);
        return reply(from!, to!);
      };
      assert.equal(await read(destination), "45678");
    });
  }

  for (const [from, to] of [[5, 9], [0, 3]] as const) {
    itWithStore(`reject the unrelated range ${from}-${to}`, async ({ mock, destination }) => {
      mock.fault = () => range(from, to);
      await assert.rejects(read(destination), { code: "refused" });
    });
  }

  itWithStore(
    "fail if the store sends a file too large to buffer",
    async ({ mock, destination }) => {
      mock.fault = () => [200, large];
      await assert.rejects(read(destination), { code: "EMSGSIZE" });
    },
  );
});

describe("retries of S3 calls", () => {
  const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

  for (const status of [503, 429]) {
    itWithStore(
      `continue through 45 s of status ${status}`,
      async ({ mock, destination, pausesMs }) => {
        mock.fault = () => sum(pausesMs) < 45_000 ? [status] : undefined;
        await destination.write("file", SMALL);
        assert.deepEqual(pausesMs.slice(0, 8), [188, 375, 750, 1500, 3000, 6000, 7500, 7500]);
      },
    );
  }

  itWithStore("stop if the store keeps throttling", async ({ mock, destination, pausesMs }) => {
    mock.fault = () => [503, failure("SlowDown")];
    await assert.rejects(destination.list(""), { code: "EIO" });
    assert.ok(sum(pausesMs) >= S3_THROTTLED_MS_MAX);
    assert.ok(sum(pausesMs.slice(0, -1)) < S3_THROTTLED_MS_MAX);
  });

  itWithStore(
    "wait for Retry-After, unless it is too long",
    async ({ mock, destination, pausesMs }) => {
      const date = "Sun, 06 Nov 1994 08:49:30 GMT";
      const values = ["7", "Sun, 06 Nov 1994 08:49:39 GMT", "soon", "3600"];
      mock.fault = () => [503, "", { date, "retry-after": values.shift()! }];
      await assert.rejects(destination.list(""), { code: "EIO" });
      assert.deepEqual(pausesMs, [7_000, 9_000, 750]);
    },
  );

  itWithStore("use renewed credentials", async ({ mock, destination, credentials }) => {
    mock.fault = (_, { headers }) => {
      credentials.accessKeyId = "RENEWED";
      return headers.authorization!.includes("RENEWED") ? undefined : [503];
    };
    await destination.list("");
    assert.equal(mock.calls.length, 2);
  });

  for (const isStored of [true, false]) {
    const outcome = isStored ? "succeed if the file exists" : "fail if the file is missing";
    itWithStore(`that get NoSuchUpload on completion ${outcome}`, async ({ mock, destination }) => {
      if (isStored) mock.objects.set(`${PREFIX}large`, large);
      mock.fault = (kind) => kind === "POST uploadId" ? [404, failure("NoSuchUpload")] : undefined;
      const writing = destination.write("large", LARGE);
      await (isStored ? writing : assert.rejects(writing, { code: "not_found" }));
    });
  }
});

describe("an outage of S3", () => {
  const RANGE = { offset: 0, bytes: 3 };
  const disconnect: Fault = (_, { socket }) => (socket.destroy(), "silent");
  const outages: Readonly<Record<string, Fault>> = {
    "closed connections": disconnect,
    "incomplete bodies": () => "cut",
    "status 502": () => [502],
  };
  for (const [name, outage] of Object.entries(outages)) {
    itWithStore(`with ${name} only delays each call`, async ({ mock, destination, clock }) => {
      const duringOutage = <Result>(call: () => Promise<Result>): Promise<Result> => {
        const endMs = clock.atMs + 45_000;
        mock.fault = (...request) => clock.atMs < endMs ? outage(...request) : undefined;
        return call();
      };
      await destination.list("");
      await duringOutage(() => destination.write("file", SMALL));
      assert.equal((await duringOutage(() => destination.list(""))).length, 1);
      assert.deepEqual([...await duringOutage(() => destination.read("file", RANGE))], [1, 2, 3]);
    });

    itWithStore(
      `with ${name} soon fails the first call`,
      async ({ mock, destination, pausesMs }) => {
        mock.fault = outage;
        await assert.rejects(destination.list(""), { code: "EIO" });
        assert.equal(pausesMs.length, S3_ATTEMPTS_MAX - 1);
      },
    );
  }

  itWithStore("fails a call if it lasts too long", async ({ mock, destination, clock }) => {
    await destination.list("");
    mock.fault = disconnect;
    await assert.rejects(destination.list(""), { code: "EIO" });
    assert.ok(clock.atMs >= S3_OUTAGE_MS_MAX && clock.atMs < S3_OUTAGE_MS_MAX + S3_BACKOFF_MS_MAX);
  });

  itWithStore("includes the time of timeouts", async ({ mock, destination, clock, pausesMs }) => {
    await destination.list("");
    mock.fault = () => (clock.advance(clock.atMs + S3_TIMEOUT_MS), "silent");
    await assert.rejects(destination.list(""), { code: "ETIMEDOUT" });
    assert.equal(pausesMs.length, S3_ATTEMPTS_MAX - 1);
  });

  itWithStore("soon fails the calls of a periodic task", async ({ mock, polling, pausesMs }) => {
    await polling.list("");
    mock.fault = disconnect;
    await assert.rejects(polling.list(""), { code: "EIO" });
    await assert.rejects(polling.write("file", SMALL), { code: "EIO" });
    assert.equal(pausesMs.length, 2 * (S3_ATTEMPTS_MAX - 1));
  });

  for (const reply of [[501], [200, large]] as const) {
    itWithStore(
      `is not assumed if the server rejects or ignores a range with status ${reply[0]}`,
      async ({ mock, destination, pausesMs }) => {
        await destination.list("");
        mock.fault = () => reply;
        await assert.rejects(destination.read("file", RANGE));
        assert.equal(pausesMs.length, S3_ATTEMPTS_MAX - 1);
      },
    );
  }

  for (const cause of ["a stop", "its caller"]) {
    itWithStore(`does not delay a read that ${cause} cancels`, async (world) => {
      const { mock, destination, stopping, pausesMs } = world;
      const cancel = new AbortController();
      await destination.list("");
      mock.fault = () => {
        if (pausesMs.length === 5) (cause === "a stop" ? stopping : cancel).abort();
        return [502];
      };
      await assert.rejects(destination.read("file", RANGE, cancel.signal), { name: "AbortError" });
      assert.equal(pausesMs.length, 5);
    });
  }
});

describe("status 404 from S3", () => {
  const RANGE = { offset: 0, bytes: 3 };
  const notFromS3: Readonly<Record<string, Reply>> = {
    "without a body": [404],
    "with a proxy's page": [404, "404 page not found"],
    "with a gateway's error code": [404, failure("RouteNotFound")],
  };

  itWithStore("with NoSuchKey means that the file is missing", async ({ mock, destination }) => {
    assert.ok(isMissing(await rejectionOf(destination.read("file", RANGE), RaftError)));
    mock.fault = () => [404, failure("NoSuchKey")];
    await destination.remove("file");
    assert.equal(mock.calls.length, 2);
  });

  itWithStore("with NoSuchBucket fails at once", async ({ mock, destination, pausesMs }) => {
    await destination.write("file", SMALL);
    mock.fault = () => [404, failure("NoSuchBucket")];
    const error = await rejectionOf(destination.read("file", RANGE), RaftError);
    assert.deepEqual([error.code, isMissing(error), pausesMs], ["not_found", false, []]);
    await assert.rejects(destination.remove("file"), { code: "not_found" });
  });

  for (const [name, reply] of Object.entries(notFromS3)) {
    itWithStore(`${name} only delays a call`, async ({ mock, destination, clock }) => {
      await destination.write("file", SMALL);
      let endMs = 45_000;
      mock.fault = () => clock.atMs < endMs ? reply : undefined;
      assert.deepEqual([...await destination.read("file", RANGE)], [1, 2, 3]);
      endMs = clock.atMs + 45_000;
      await destination.remove("file");
      assert.equal(mock.objects.size, 0);
    });

    itWithStore(`${name} never hides a listed file`, async ({ mock, destination }) => {
      await destination.write("file", SMALL);
      mock.fault = (kind) => kind === "GET file" ? reply : undefined;
      await assert.rejects(destination.read("file", RANGE), { code: "EIO" });
    });

    itWithStore(`${name} means missing if a listing lacks the file`, async (world) => {
      const { mock, destination, pausesMs } = world;
      await destination.write("file.verified", SMALL);
      mock.fault = (kind) => kind === "GET file" ? reply : undefined;
      const error = await rejectionOf(destination.read("file", RANGE), RaftError);
      assert.deepEqual([isMissing(error), pausesMs], [true, []]);
    });

    itWithStore(`${name} fails at once at a wrong endpoint`, async (world) => {
      const { mock, destination, pausesMs } = world;
      mock.fault = () => reply;
      for (const call of [() => destination.list(""), () => destination.read("file", RANGE)]) {
        const error = await rejectionOf(call(), RaftError);
        assert.deepEqual([error.code, isMissing(error), pausesMs], ["not_found", false, []]);
      }
    });
  }
});

describe("the first suggested fix of an S3 error", () => {
  const proxy = { variable: "https_proxy", host: "proxy.test:3128" };
  const cases: readonly (readonly [Reply, string, RegExp, EnvironmentProxy?])[] = [
    [[400, failure("ExpiredToken")], "refused", /token.*--s3-credentials/],
    [[403, failure("ExpiredToken")], "denied", /token.*--s3-credentials/],
    [[400, failure("InvalidToken")], "refused", /token.*--s3-credentials/],
    [[413, "<html>nginx</html>"], "refused", /8 ?MiB.*client_max_body_size/],
    [[400, failure("EntityTooLarge")], "refused", /client_max_body_size/],
    [[403, "<html>Blocked</html>"], "denied", /https_proxy.*NO_PROXY/, proxy],
    [[502], "EIO", /https_proxy.*NO_PROXY/, proxy],
    [[403, failure("AccessDenied")], "denied", /credentials/, proxy],
  ];
  for (const [reply, code, fix, proxy = null] of cases) {
    itWithStore(`names the cause of ${reply.join(" ")}`, async ({ mock, destination }) => {
      mock.fault = () => reply;
      const error = await rejectionOf(destination.write("file", SMALL), RaftError);
      assert.equal(error.code, code);
      assert.match(error.fix[0]!, fix);
    }, { proxy });
  }

  itWithStore("names the proxy if the connection fails", async ({ mock, destination }) => {
    mock.fault = (_, { socket }) => (socket.destroy(), "silent");
    const error = await rejectionOf(destination.list(""), RaftError);
    assert.ok(error.message.includes(proxy.host));
    assert.match(error.fix[0]!, /NO_PROXY/);
  }, { proxy });

  const server = { close: () => {} };
  const startServer = async (): Promise<string> => {
    const authority = await TestAuthority.create();
    const { certificate, key } = await authority.issue({ name: "s3", isForServers: true });
    const started = createTlsServer({ cert: certificate, key }, (_, response) => response.end());
    await new Promise<void>((resolve) => started.listen(0, "127.0.0.1", resolve));
    server.close = () => void started.close();
    return `https://127.0.0.1:${(started.address() as AddressInfo).port}`;
  };
  itWithStore("names the variable that trusts a private CA", async ({ destination }) => {
    const error = await rejectionOf(destination.list(""), RaftError).finally(server.close);
    assert.match(error.fix[0]!, /NODE_EXTRA_CA_CERTS/);
  }, { startServer });
});
