/**
 * Creates an ad hoc (certificate-free) macOS signature, which holds a hash of each page. Bun signs
 * only its arm64 output. On x64 it leaves the stale signature of its own executable, and macOS may
 * kill such a program at startup.
 */
import { createHash } from "node:crypto";

const PAGE_BYTES = 4096;
const HASH_BYTES = 32;
const loadCommands = { segment: 0x19, signature: 0x1d };
const magic = { signature: 0xfade0cc0, directory: 0xfade0c02 };
const DIRECTORY_VERSION = 0x20400;
/** The flags "ad hoc" and "linker-signed". */
const DIRECTORY_FLAGS = 0x20002;
const DIRECTORY_BYTES = 88;

/**
 * Builds the signature. Its only blob is the code directory, with the hash of each page of `code`.
 */
function signatureOf(code: Buffer, name: string, textBytes: bigint): Buffer {
  const pages = Math.ceil(code.length / PAGE_BYTES);
  const hashesAt = DIRECTORY_BYTES + name.length + 1;
  const directory = Buffer.alloc(hashesAt + pages * HASH_BYTES);
  [
    ...[magic.directory, directory.length, DIRECTORY_VERSION, DIRECTORY_FLAGS, hashesAt],
    ...[DIRECTORY_BYTES, 0, pages, code.length],
  ].forEach((value, i) => directory.writeUInt32BE(value, 4 * i));
  // Hash size, hash type (SHA-256), platform (none), and log2 of the page size.
  directory.set([HASH_BYTES, 2, 0, Math.log2(PAGE_BYTES)], 36);
  directory.writeBigUInt64BE(textBytes, 72);
  // Marks the file as a main executable.
  directory.writeBigUInt64BE(1n, 80);
  directory.write(name, DIRECTORY_BYTES);
  for (let page = 0; page < pages; page++) {
    const bytes = code.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES);
    directory.set(createHash("sha256").update(bytes).digest(), hashesAt + page * HASH_BYTES);
  }
  const head = Buffer.alloc(20);
  [magic.signature, head.length + directory.length, 1, 0, head.length]
    .forEach((value, i) => head.writeUInt32BE(value, 4 * i));
  return Buffer.concat([head, directory]);
}

/**
 * Returns the executable with its signature replaced.
 *
 * @param file A 64-bit Mach-O file that ends with its signature.
 * @param name The identifier in the signature.
 */
export function signForMacos(file: Buffer, name: string): Buffer {
  const found = new Map<string, number>();
  let at = 32;
  for (let i = 0; i < file.readUInt32LE(16); i++, at += file.readUInt32LE(at + 4)) {
    const kind = file.readUInt32LE(at);
    if (kind === loadCommands.signature) found.set("signature", at);
    if (kind !== loadCommands.segment) continue;
    found.set(file.toString("latin1", at + 8, at + 24).replace(/\0+$/, ""), at);
  }
  const [command, text, link] = ["signature", "__TEXT", "__LINKEDIT"].map((key) => found.get(key));
  if (command === undefined || text === undefined || link === undefined) {
    throw new Error("Cannot sign this file: it has no reserved space for a signature");
  }
  const codeBytes = file.readUInt32LE(command + 8);
  const code = Buffer.from(file.subarray(0, codeBytes));
  const pages = Math.ceil(codeBytes / PAGE_BYTES);
  const bytes = 20 + DIRECTORY_BYTES + name.length + 1 + pages * HASH_BYTES;
  // The hashes cover these size fields, so update them first.
  code.writeUInt32LE(bytes, command + 12);
  const linkBytes = BigInt(codeBytes + bytes) - code.readBigUInt64LE(link + 40);
  code.writeBigUInt64LE(linkBytes, link + 48);
  code.writeBigUInt64LE((linkBytes + 0xfffn) & ~0xfffn, link + 32);
  return Buffer.concat([code, signatureOf(code, name, code.readBigUInt64LE(text + 48))]);
}
