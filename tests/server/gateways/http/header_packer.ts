import {
  HUFFMAN_LENGTHS,
  STATIC_TABLE,
} from "../../../../src/server/gateways/http/http2/header_tables.ts";
import type { Prng } from "../../../../src/tools/simulator/prng.ts";
import { type Headers, integer } from "./http2_peer.ts";

type Header = Headers[number];

/** The canonical Huffman code of each byte as a bit string, derived from the code lengths. */
const codes: readonly string[] = (() => {
  const order = HUFFMAN_LENGTHS.map((bits, byte) => ({ bits, byte }))
    .sort((a, b) => a.bits - b.bits || a.byte - b.byte);
  const found: string[] = [];
  let next = 0n;
  let bitsBefore = 0;
  for (const { bits, byte } of order) {
    next <<= BigInt(bits - bitsBefore);
    found[byte] = next.toString(2).padStart(bits, "0");
    next += 1n;
    bitsBefore = bits;
  }
  return found;
})();

function bytesOf(text: string): number[] {
  return [...text].map((character) => character.charCodeAt(0));
}

function huffman(text: string): number[] {
  const bits = bytesOf(text).map((byte) => codes[byte]).join("");
  const padded = bits.padEnd(Math.ceil(bits.length / 8) * 8, "1");
  return (padded.match(/.{8}/g) ?? []).map((byte) => Number.parseInt(byte, 2));
}

/** A simple HPACK (RFC 7541) encoder that picks a random representation for each header. */
export class HeaderPacker {
  readonly #prng: Prng;
  /** The dynamic table, newest entry first. */
  #table: Header[] = [];
  #bytesMax = 4096;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Returns a random header. Its name or value may already be in a table. */
  draw(): Header {
    const prng = this.#prng;
    const known = [...STATIC_TABLE, ...this.#table];
    const [name, value] = known[prng.range(0, known.length - 1)]!;
    const length = prng.chance(0.05) ? prng.range(0, 4_400) : prng.range(0, 11);
    const text = String.fromCharCode(...Array.from({ length }, () => prng.range(0, 255)));
    return [prng.chance(0.2) ? `x${prng.range(0, 99)}` : name, prng.chance(0.5) ? text : value];
  }

  pack(headers: Headers): Uint8Array {
    const bytes: number[] = [];
    if (this.#prng.chance(0.1)) {
      this.#bytesMax = this.#prng.range(0, 4096);
      this.#evict();
      bytes.push(...integer(0x20, 5, this.#bytesMax));
    }
    for (const header of headers) bytes.push(...this.#packOne(header));
    return Uint8Array.from(bytes);
  }

  #packOne(header: Header): number[] {
    const known: Headers = [...STATIC_TABLE, ...this.#table];
    const same = known.findIndex(([name, value]) => name === header[0] && value === header[1]);
    if (same >= 0 && this.#prng.chance(0.8)) return integer(0x80, 7, same + 1);
    const named = 1 + known.findIndex(([name]) => name === header[0]);
    const index = this.#prng.chance(0.8) ? named : 0;
    const rest = [...(index === 0 ? this.#text(header[0]) : []), ...this.#text(header[1])];
    if (this.#prng.chance(0.4)) {
      return [...integer(0x10 * this.#prng.range(0, 1), 4, index), ...rest];
    }
    this.#table.unshift(header);
    this.#evict();
    return [...integer(0x40, 6, index), ...rest];
  }

  #text(text: string): number[] {
    const bytes = this.#prng.chance(0.5) ? bytesOf(text) : huffman(text);
    const first =
      bytes.length === text.length && bytes.every((byte, i) => byte === text.charCodeAt(i))
        ? 0
        : 0x80;
    return [...integer(first, 7, bytes.length), ...bytes];
  }

  #evict(): void {
    const size = () =>
      this.#table.reduce((sum, [name, value]) => sum + name.length + value.length + 32, 0);
    while (size() > this.#bytesMax) this.#table.pop();
  }
}
