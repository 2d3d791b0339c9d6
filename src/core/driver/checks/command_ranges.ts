/**
 * Remembers which commands a node applied between its state hashes, so that a divergence alarm can
 * name the commands that may have caused it.
 *
 * @module
 */
import { STATE_HASHES_KEPT } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type { WriteHistory } from "../../state_machine/hooked_state_machine.ts";

interface CommandRange {
  readonly lastIndex: Index;
  readonly commandNames: Set<string>;
}

export class CommandRanges {
  /** Consecutive ranges in log order. The first one also covers all earlier entries. */
  readonly #ranges: CommandRange[] = [];

  /** Ends the current range at `lastIndex`, which must be the last applied entry. */
  endRange(lastIndex: Index, history: WriteHistory): void {
    const ranges = this.#ranges;
    const commandNames = new Set(history.commandsAfter(ranges.at(-1)?.lastIndex ?? 0));
    ranges.push({ lastIndex, commandNames });
    if (ranges.length <= STATE_HASHES_KEPT) return;
    for (const name of ranges.shift()!.commandNames) ranges[0]!.commandNames.add(name);
  }

  /** Describes the entries after `agreedIndex` up to `index`. Empty if no range ends at `index`. */
  describe(agreedIndex: Index, index: Index): string {
    const ranges = this.#ranges.filter(({ lastIndex }) =>
      lastIndex > agreedIndex && lastIndex <= index
    );
    if (ranges.at(-1)?.lastIndex !== index) return "";
    const names = [...new Set(ranges.flatMap(({ commandNames }) => [...commandNames]))];
    const firstIndex = agreedIndex + 1;
    const entries = firstIndex === index ? `entry ${index}` : `entries ${firstIndex} to ${index}`;
    return names.length === 0 ? entries : `${entries} (commands: ${names.join(", ")})`;
  }
}
