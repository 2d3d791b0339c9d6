import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { type PemContent, readPem } from "../../../src/wire/security/pem_file.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const block = (label: string, base64 = "MAYwADAAAwA="): string =>
  `-----BEGIN ${label}-----\n${base64}\n-----END ${label}-----\n`;

const CERTIFICATE = block("CERTIFICATE");
const KEY = block("PRIVATE KEY", "MAcCAQAwAAQA");

function read(content: Uint8Array | string, wanted: PemContent = "certificate"): string {
  const bytes = typeof content === "string" ? encode(content) : content;
  return readPem(bytes, { path: "node.crt", wanted });
}

/** Encodes text as `iconv -t utf-16` and Windows do: little-endian, with a byte order mark. */
function utf16(text: string): Uint8Array {
  const units = Array.from(`\ufeff${text}`, (character) => character.charCodeAt(0));
  return Uint8Array.from(units.flatMap((unit) => [unit & 0xff, unit >> 8]));
}

describe("readPem", () => {
  it("reads the same certificate in every supported encoding", () => {
    const forms = {
      "text before it": `subject=CN = node-1\nissuer=CN = ca\n\n${CERTIFICATE}`,
      "Windows line ends": CERTIFICATE.replaceAll("\n", "\r\n"),
      "a mark of UTF-8": `\ufeff${CERTIFICATE}`,
      "UTF-16": utf16(CERTIFICATE),
      "no last line end": CERTIFICATE.trimEnd(),
      "an older label": block("X509 CERTIFICATE"),
      "DER": Uint8Array.of(0x30, 6, 0x30, 0, 0x30, 0, 3, 0),
      "a key beside it": KEY + CERTIFICATE,
    };
    for (const [name, content] of Object.entries(forms)) {
      assert.equal(read(content), CERTIFICATE, name);
    }
  });

  it("keeps the order of a chain, and extracts the key from a mixed file", () => {
    const chain = CERTIFICATE + block("CERTIFICATE", "MAcwADAAAwEA");
    assert.equal(read(chain), chain);
    const key = block("EC PARAMETERS") + block("EC PRIVATE KEY") + CERTIFICATE;
    assert.equal(read(key, "private key"), block("EC PRIVATE KEY"));
  });

  it("reports why a file is unusable and how to fix it", () => {
    const oldKey = block("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES,00\n\nMAA=");
    const refused: readonly (readonly [string | Uint8Array, PemContent, RegExp])[] = [
      [KEY, "certificate", /it is a private key/],
      [CERTIFICATE, "private key", /it is a certificate/],
      [block("ENCRYPTED PRIVATE KEY"), "private key", /it is encrypted/],
      [oldKey, "private key", /it is encrypted/],
      [block("CERTIFICATE REQUEST"), "certificate", /it is a certificate signing request/],
      [Uint8Array.of(0x30, 5, 2, 1, 3, 0x30, 0), "certificate", /it is a PKCS #12 file/],
      [block("CERTIFICATE", "MAY!ADAA"), "certificate", /it is damaged/],
      [CERTIFICATE.slice(0, 40), "certificate", /it is truncated/],
      ["", "certificate", /it is empty/],
      ["hello", "certificate", /it is neither PEM nor DER/],
    ];
    for (const [content, wanted, message] of refused) {
      const error = thrownBy(() => read(content, wanted), InvalidRequestError);
      assert.match(error.message, message);
      assert.equal(error.fix.length, 1, error.message);
    }
  });
});
