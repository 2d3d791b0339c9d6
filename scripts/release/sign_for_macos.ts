/**
 * The signature of an executable for macOS with no certificate ("ad hoc"), as linkers do: a hash of
 * each page, which the system compares with what it loads. Bun signs what it compiles for arm64
 * alone. For x64 it leaves the signature of its own executable, which no longer fits, and macOS may
 * end such a program at its start.
 */
import { createHash } from "node:crypto";

const PAGE_BYTES = 4096;
const HASH_BYTES = 32;
const loadCommands = { segment: 0x19, signature: 0x1d };
const magic = { signature: 0xfade0cc0, directory: 0xfade0c02 };
const DIRECTORY_VERSION = 0x20400;
/** Made by a linker, without a certificate. */
const DIRECTORY_FLAGS = 0x20002;
const DIRECTORY_BYTES = 88;

/** The directory of the pages before the signature, in the one blob that a signature needs. */
function signatureOf(code: Buffer, name: string, textBytes: bigint): Buffer {
  const pages = Math.ceil(code.length / PAGE_BYTES);
  const hashesAt = DIRECTORY_BYTES + name.length + 1;
  const directory = Buffer.alloc(hashesAt + pages * HASH_BYTES);
  [
    ...[magic.directory, directory.length, DIRECTORY_VERSION, DIRECTORY_FLAGS, hashesAt],
    ...[DIRECTORY_BYTES, 0, pages, code.length],
  ].forEach((value, i) => directory.writeUInt32BE(value, 4 * i));
  // The size of a hash, SHA-256, no platform, and the page as a power of two.
  directory.set([HASH_BYTES, 2, 0, Math.log2(PAGE_BYTES)], 36);
  directory.writeBigUInt64BE(textBytes, 72);
  // This is a main program.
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
 * Returns the executable with a signature in the place of the one that it has.
 *
 * @param file A Mach-O file of 64 bits whose last part is its signature.
 * @param name Whom the signature names.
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
    throw new Error("Cannot sign this file: it has no place for a signature");
  }
  const codeBytes = file.readUInt32LE(command + 8);
  const code = Buffer.from(file.subarray(0, codeBytes));
  const pages = Math.ceil(codeBytes / PAGE_BYTES);
  const bytes = 20 + DIRECTORY_BYTES + name.length + 1 + pages * HASH_BYTES;
  // These are hashed too, so they come first.
  code.writeUInt32LE(bytes, command + 12);
  const linkBytes = BigInt(codeBytes + bytes) - code.readBigUInt64LE(link + 40);
  code.writeBigUInt64LE(linkBytes, link + 48);
  code.writeBigUInt64LE((linkBytes + 0xfffn) & ~0xfffn, link + 32);
  return Buffer.concat([code, signatureOf(code, name, code.readBigUInt64LE(text + 48))]);
}
