import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { licenseNotices } from "../../scripts/build/license_notices.ts";
import { page } from "../../src/server/pages/generated/learn_page.ts";

describe("license notices", () => {
  const root = mkdtempSync(join(tmpdir(), "raft-licenses-"));
  after(() => rmSync(root, { recursive: true }));

  function write(path: string, text: string): void {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }

  /** Returns the path of the package's module. */
  function install(name: string, files: readonly string[], parent = ""): string {
    const folder = `${parent}node_modules/${name}`;
    write(`${folder}/package.json`, JSON.stringify({ name, version: "1.0.0", license: "MIT" }));
    for (const file of files) write(`${folder}/${file}`, `${file} of ${name}`);
    return `${folder}/lib/index.js`;
  }

  it("cover each direct, nested and embedded package once", () => {
    const direct = install("direct", ["LICENSE", "NOTICE", "README.md"]);
    const nested = install("@scope/nested", ["licence.md"], "node_modules/direct/");
    install("unused", ["LICENSE"]);
    write("src/pages/generated/page.ts", `// ${install("embedded", ["COPYING"])}\n`);
    const notices = licenseNotices(root, ["src/pages/generated/page.ts", direct, nested, direct]);
    assert.deepEqual(notices.match(/.* of .*/g), [
      "licence.md of @scope/nested",
      "NOTICE of direct",
      "LICENSE of direct",
      "COPYING of embedded",
    ]);
  });

  it("fail the build until a missing license is supplied", () => {
    const inputs = [install("bare", [])];
    assert.throws(() => licenseNotices(root, inputs), /licenses\/bare\.txt/);
    write("scripts/build/licenses/bare.txt", "Copyright Ann");
    assert.match(licenseNotices(root, inputs), /Copyright Ann/);
  });

  it("are part of a web page, which users can copy as a single file", () => {
    assert.ok(/^preact .*\n[^]*^Copyright /m.test(page));
  });
});
