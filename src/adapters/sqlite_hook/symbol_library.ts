/**
 * Builds a shared library in memory that has no code, and exports one existing address under a name.
 * Node and Deno accept a SQLite extension only as a library. The loader needs glibc 2.28.
 *
 * The layout is that of a 64-bit ELF file: https://refspecs.linuxfoundation.org/elf/gabi4+/
 *
 * @module
 */
import { MemoryFile } from "../memory_file.ts";

/** The offsets of the file's parts. The ELF header and three program headers come first. */
const AT = { dynamic: 232, hash: 296, symbols: 320, names: 368, end: 400 };
const HEADER_BYTES = 64;
const PROGRAM_HEADER_BYTES = 56;

const MAGIC = 0x464c457f;
/** 64 bits, little endian, version 1. */
const ENCODING = 0x010102;
const SHARED_OBJECT = 3;
const MACHINES: Partial<Record<string, number>> = { x64: 62, arm64: 183 };
const SEGMENT = { load: 1, dynamic: 2, stack: 0x6474e551 };
const READ_AND_WRITE = 6;
const ALIGNMENT = 4096;
const TAG = { end: 0, hash: 4, names: 5, symbols: 6 };
/** A global function (0x12) at an absolute address (section 0xfff1). */
const ABSOLUTE_FUNCTION = 0xfff10012;

type Word = number | bigint;

/** Packs two 32-bit fields into a word. */
function pair(low: number, high: number): bigint {
  return BigInt(low) | BigInt(high) << 32n;
}

function fileHeader(machine: number, segmentCount: number): Word[] {
  const identity = [pair(MAGIC, ENCODING), 0];
  const typeAndVersion = pair(SHARED_OBJECT | machine << 16, 1);
  const [entryPoint, segmentsAt, sectionsAt] = [0, HEADER_BYTES, 0];
  const sizes = pair(0, HEADER_BYTES | PROGRAM_HEADER_BYTES << 16);
  return [...identity, typeAndVersion, entryPoint, segmentsAt, sectionsAt, sizes, segmentCount];
}

/** A segment has the same offset and size in the file and in memory. */
function programHeader(type: number, start: number, end: number): Word[] {
  const size = end - start;
  return [pair(type, READ_AND_WRITE), start, start, start, size, size, ALIGNMENT];
}

/** Returns the path of the library. `name` may have up to 30 ASCII characters. */
export function libraryWithSymbol(name: string, address: number): string {
  const machine = MACHINES[globalThis.process.arch];
  if (machine === undefined) throw new Error("the processor is not supported");
  const segments = [
    programHeader(SEGMENT.load, 0, AT.end),
    programHeader(SEGMENT.dynamic, AT.dynamic, AT.hash),
    // Without this segment, the loader would make the stack executable.
    programHeader(SEGMENT.stack, 0, 0),
  ];
  const dynamic = [TAG.hash, AT.hash, TAG.names, AT.names, TAG.symbols, AT.symbols, TAG.end, 0];
  // The hash table has one bucket and two symbols. The bucket leads to symbol 1.
  const hashTable = [pair(1, 2), pair(1, 0), 0];
  const nullSymbol = [0, 0, 0];
  const nameOffset = 1;
  const symbol = [pair(nameOffset, ABSOLUTE_FUNCTION), address, 0];
  const header = fileHeader(machine, segments.length);
  const words = [header, ...segments, dynamic, hashTable, nullSymbol, symbol].flat();

  const bytes = new Uint8Array(AT.end);
  new BigInt64Array(bytes.buffer).set(words.map(BigInt));
  bytes.set(new TextEncoder().encode(name), AT.names + nameOffset);
  // The file stays open, because the loader would mistake a later file with its number for it.
  const file = MemoryFile.create("raft-symbol");
  file.write(bytes, 0);
  return `/proc/self/fd/${file.descriptor}`;
}
