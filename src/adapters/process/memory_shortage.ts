/**
 * The exit reason of a child process that has ended itself to keep the node within its memory limit.
 *
 * @module
 */

export interface MemoryShortage {
  readonly limitBytes: number;
  /** How much the process had grown. */
  readonly growthBytes: number;
}

const REASON = /^The node is close to its memory limit of (\d+) bytes, .* grown by (\d+) bytes/;

export function formatShortage({ limitBytes, growthBytes }: MemoryShortage): string {
  return `The node is close to its memory limit of ${limitBytes} bytes, and the process has ` +
    `grown by ${growthBytes} bytes`;
}

/** Returns null for any other exit reason. */
export function parseShortage(reason: string): MemoryShortage | null {
  const match = REASON.exec(reason);
  return match && { limitBytes: Number(match[1]), growthBytes: Number(match[2]) };
}
