/** Conversions between bytes and strings with one character per byte. */

export function textOf(bytes: Uint8Array): string {
  // Several times faster than spreading the bytes.
  return Reflect.apply(String.fromCharCode, null, bytes);
}

export function bytesOf(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at);
  return bytes;
}
