import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readLines } from "../../src/cli/read_lines.ts";
import { onStopSignals } from "../../src/cli/terminal.ts";
import { IMPORT_LINE_BYTES_MAX } from "../../src/base/limits.ts";
import { FakeHost } from "./fake_host.ts";

async function linesOf(chunks: readonly Uint8Array[]): Promise<string[]> {
  const lines: string[] = [];
  const source = (async function* () {
    for (const chunk of chunks) yield await Promise.resolve(chunk);
  })();
  for await (const line of readLines(source)) lines.push(line);
  return lines;
}

describe("readLines", () => {
  it("reassembles lines that are split at any byte", async () => {
    const bytes = new TextEncoder().encode("clé\r\n\n日本\nlast");
    const single = Array.from(bytes, (byte) => Uint8Array.of(byte));
    for (const chunks of [[bytes], single]) {
      assert.deepEqual(await linesOf(chunks), ["clé", "", "日本", "last"]);
    }
  });

  it("reads UTF-16 with a byte order mark, and rejects it if truncated or unmarked", async () => {
    const utf16 = Uint8Array.of(0xff, 0xfe, 0xe9, 0, 0x0a, 0, 0x61, 0);
    assert.deepEqual(await linesOf([utf16]), ["é", "a"]);
    for (const bytes of [utf16.subarray(0, -1), utf16.subarray(2)]) {
      await assert.rejects(linesOf([bytes]), { name: "UsageError" });
    }
  });

  it("rejects an endless line, such as from /dev/zero", async () => {
    const piece = new Uint8Array(IMPORT_LINE_BYTES_MAX / 4 + 1);
    const endless = Array.from({ length: 5 }, () => piece);
    await assert.rejects(linesOf(endless), /line is longer than 64MiB/);
  });

  it("yields no line for an empty stream or after the final newline", async () => {
    assert.deepEqual(await linesOf([]), []);
    assert.deepEqual(await linesOf([new TextEncoder().encode("a\n")]), ["a"]);
  });
});

describe("onStopSignals", () => {
  it("stops gracefully on the first signal and exits on the second", () => {
    const host = new FakeHost();
    const seen: string[] = [];
    const { signal } = new AbortController();
    const stop = (name: string) => void seen.push(`stop ${name}`);
    const release = onStopSignals({ host, signal }, stop, () => seen.push("clear away"));
    host.signal("SIGTERM");
    assert.equal(host.exitCode, null);
    host.signal("SIGINT");
    assert.equal(host.exitCode, 130);
    release();
    host.signal("SIGTERM");
    assert.deepEqual(seen, ["stop SIGTERM", "clear away"]);
  });

  it("treats Ctrl-C in the shell as a first SIGINT", () => {
    const shell = new AbortController();
    const seen: string[] = [];
    const context = { host: new FakeHost(), signal: shell.signal };
    const release = onStopSignals(context, (name) => seen.push(`stop ${name}`));
    shell.abort();
    release();
    assert.deepEqual(seen, ["stop SIGINT"]);
  });
});
