/** Reads a small file, or its first `max` bytes. */
import type { Bytes } from "../types.ts";
import type { FileSystem } from "./runtime.ts";

/** Reads the file at `path`, or only its first `max` bytes. */
export async function readBytes(files: FileSystem, path: string, max = Infinity): Promise<Bytes> {
  const file = await files.open(path, "read");
  try {
    const bytes = new Uint8Array(Math.min(await file.size(), max));
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}
