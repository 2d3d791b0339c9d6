/**
 * Converts between bytes and hexadecimal text.
 *
 * @module
 */
import { Buffer } from "node:buffer";

/** A string is first encoded as UTF-8. */
export function toHex(content: Uint8Array | string): string {
  return Buffer.from(content).toString("hex");
}

export function fromHex(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "hex"));
}
