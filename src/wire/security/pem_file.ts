/**
 * Reads certificate and key files: DER, or PEM with surrounding text, any line endings, and UTF-8
 * or UTF-16 encoding. The output is normalized PEM, which every runtime parses the same way.
 *
 * @module
 */
import { decodeLeniently } from "../../base/text/decode_text.ts";
import { parseDerValues } from "../../base/crypto/der.ts";
import { InvalidRequestError } from "../../base/errors.ts";

export type PemContent = "certificate" | "private key";

/** One PEM block, or the contents of a DER file. */
interface PemBlock {
  /** The PEM label, such as `EC PRIVATE KEY`. */
  readonly label: string;
  /** The contents in base64, without line breaks. */
  readonly base64: string;
  readonly isEncrypted: boolean;
}

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([^]*?)-----END \1-----/g;
const CERTIFICATE = /^(?:X509 )?CERTIFICATE$/;
const PRIVATE_KEY = /^(?:RSA |EC )?PRIVATE KEY$/;
const LINE = /.{1,64}/g;

const DER_SEQUENCE = 0x30;

/** Maps the ASN.1 tags inside the outermost sequence of a DER file to the matching PEM label. */
const DER_FORMS: readonly (readonly [RegExp, string])[] = [
  [/^30 30 03$/, "CERTIFICATE"],
  [/^02 30 04/, "PRIVATE KEY"],
  [/^02 02 02/, "RSA PRIVATE KEY"],
  [/^02 04/, "EC PRIVATE KEY"],
  [/^30 04$/, "ENCRYPTED PRIVATE KEY"],
  [/^30 03$/, "PUBLIC KEY"],
  [/^02 30/, "PKCS12"],
  [/^06 a0$/, "PKCS7"],
];

const SWAPPED_FIX = "check whether the certificate and key files are swapped";

/** Common wrong file types: label pattern, reason and advice. The file's path replaces PATH. */
const WRONG_TYPES: readonly (readonly [RegExp, string, string])[] = [
  [/^OPENSSH/, "it is an SSH key", "use the key that belongs to the certificate"],
  [/^CERTIFICATE$/, "it is a certificate", SWAPPED_FIX],
  [/PRIVATE KEY$/, "it is a private key", SWAPPED_FIX],
  [
    /REQUEST$/,
    "it is a certificate signing request",
    "have your CA sign it, and use the resulting certificate",
  ],
  [/PUBLIC KEY$/, "it is only a public key", "use the private key that was generated with it"],
  [
    /^PKCS12$/,
    "it is a PKCS #12 file",
    "convert it to PEM: openssl pkcs12 -in PATH -nodes -out NEW",
  ],
  [
    /^(?:PKCS7|CMS)$/,
    "it is a PKCS #7 file",
    "convert it to PEM: openssl pkcs7 -print_certs -in PATH -out NEW (for DER: -inform der)",
  ],
];

/**
 * Returns PEM text with all certificates of a file in their original order, or with its first key.
 *
 * @throws {InvalidRequestError} If the file has no such item. The message states what it has
 * instead.
 */
export function readPem(
  content: Uint8Array,
  { path, wanted }: { readonly path: string; readonly wanted: PemContent },
): string {
  const refuse = (reason: string, fix: string): InvalidRequestError =>
    new InvalidRequestError(`Cannot use "${path}" as a ${wanted}: ${reason}`, {
      fix: [fix.replace("PATH", path)],
    });
  const text = decodeLeniently(content);
  const parts = content[0] === DER_SEQUENCE ? [derToPemBlock(content)] : parsePemBlocks(text);
  const pattern = wanted === "certificate" ? CERTIFICATE : PRIVATE_KEY;
  const found = parts.filter(({ label, isEncrypted }) => pattern.test(label) && !isEncrypted);
  if (found.some(({ base64 }) => !isBase64(base64))) {
    throw refuse("it is damaged between BEGIN and END", "copy the file again, byte for byte");
  }
  if (found.length > 0) {
    return (wanted === "certificate" ? found : found.slice(0, 1)).map(formatPemBlock).join("");
  }
  if (wanted === "private key" && parts.some(({ isEncrypted }) => isEncrypted)) {
    throw refuse(
      "it is encrypted, and passphrases are not supported",
      "save it without a passphrase, readable only by its owner: (umask 077; openssl pkey " +
        "-in PATH -out NEW)",
    );
  }
  const labels = parts.map(({ label }) => label);
  const other = WRONG_TYPES.find(([form]) => labels.some((label) => form.test(label)));
  if (other !== undefined) throw refuse(other[1], other[2]);
  if (text.trim() === "") throw refuse("it is empty", "copy the file again");
  if (text.includes("-----BEGIN ")) {
    throw refuse(
      "it is truncated",
      "copy the whole file, including the line that begins with -----END",
    );
  }
  throw refuse(
    "it is neither PEM nor DER",
    'use a PEM file, which contains "-----BEGIN" and "-----END"',
  );
}

/** True if the file ends inside a PEM block. `readPem` returns only the blocks before it. */
export function isTruncated(content: Uint8Array): boolean {
  const rest = decodeLeniently(content).split(/-----END [A-Z0-9 ]+-----/).at(-1)!;
  return rest.includes("-----BEGIN") || /(?:^|\n)-{1,5}[BEGI]*$/.test(rest);
}

export function pemOf(label: string, der: Uint8Array): string {
  return formatPemBlock({ label, base64: der.toBase64(), isEncrypted: false });
}

function parsePemBlocks(text: string): PemBlock[] {
  return Array.from(text.matchAll(BLOCK), ([, label = "", body = ""]) => {
    // Legacy keys have header lines, followed by an empty line.
    const headers = /^\s*(?:[\w-]+:.*\r?\n)+\s*\n/.exec(body)?.[0] ?? "";
    return {
      label,
      base64: body.slice(headers.length).replace(/\s/g, ""),
      isEncrypted: headers.includes("ENCRYPTED") || label.startsWith("ENCRYPTED"),
    };
  });
}

function derToPemBlock(content: Uint8Array): PemBlock {
  const [outermost] = parseDerValues(content);
  const tags = parseDerValues(outermost?.content)
    .map(({ tag }) => tag.toString(16).padStart(2, "0")).join(" ");
  const label = DER_FORMS.find(([form]) => form.test(tags))?.[1] ?? "";
  return { label, base64: content.toBase64(), isEncrypted: label.startsWith("ENCRYPTED") };
}

function isBase64(text: string): boolean {
  return text !== "" && text.length % 4 === 0 && /^[A-Za-z0-9+/]+={0,2}$/.test(text);
}

function formatPemBlock({ label, base64 }: PemBlock): string {
  const name = CERTIFICATE.test(label) ? "CERTIFICATE" : label;
  return `-----BEGIN ${name}-----\n${base64.match(LINE)!.join("\n")}\n-----END ${name}-----\n`;
}
