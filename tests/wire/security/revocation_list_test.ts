import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import {
  readRevocationList,
  RevocationListError,
} from "../../../src/wire/security/revocation_list.ts";

const KEY = `key:${"ab".repeat(32)}`;
const TOKEN = "0f".repeat(16);
const LIST = `# header\n${KEY} # certificate of "a#b"\n${TOKEN}\nend\n`;

const idsIn = (content: string | Uint8Array): string[] => [
  ...readRevocationList(Buffer.from(content), "revoked.txt").keys(),
];

describe("readRevocationList", () => {
  it("reads a list that was saved on Windows, edited or concatenated", () => {
    const forms = [
      LIST,
      `\ufeff${LIST.replaceAll("\n", "\r\n")}`,
      Buffer.from(`\ufeff${LIST}`, "utf16le"),
      LIST.toUpperCase().replaceAll("\n", " \n\n\t").trimEnd(),
      LIST.replace(TOKEN, Array(16).fill("0F").join(":")),
      `${KEY}\nend\n${LIST}`,
    ];
    for (const form of forms) assert.deepEqual(idsIn(form), [KEY, TOKEN], String(form));
    assert.deepEqual(idsIn("end"), []);
  });

  it("rejects every truncated list", () => {
    for (let length = 0; length < LIST.trimEnd().length; length += 1) {
      assert.throws(() => idsIn(LIST.slice(0, length)), RevocationListError);
    }
  });

  it("reports the number of an invalid line, but not its text", () => {
    assert.throws(
      () => idsIn(`${KEY}\neyJsecret\nend`),
      ({ message }: Error) => /line 2\b/.test(message) && !message.includes("secret"),
    );
  });
});
