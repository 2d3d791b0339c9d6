/**
 * The pseudonyms that take the place of all that could name a machine or a person. The core only
 * compares addresses and ids, so it does the same with any that are equal where those were.
 *
 * Text is kept only in the fields that are listed here, and only as one word. So a field that is
 * added to the core later is left empty until somebody has looked at it.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import type { Happening } from "../../core/black_box/happening.ts";
import { ANY_INSTANCE } from "../../base/types.ts";

/** The fields whose values are words of this program. */
const WORD_FIELDS: ReadonlySet<string> = new Set([
  ...["type", "role", "mode", "turn", "timer", "action", "status"],
  ...["of", "result", "at", "event", "code", "systemCode"],
]);

/** The fields that hold random ids. */
const ID_FIELDS: ReadonlySet<string> = new Set([
  "instanceId",
  "replaces",
  "clusterId",
  "snapshotId",
]);

export class Pseudonyms {
  readonly #numbers = new Map<string, number>();

  /** The happening with nothing in it that names anybody. */
  hide(happening: Happening): Happening {
    return this.#hide("", happening) as Happening;
  }

  #hide(name: string, value: unknown): unknown {
    if (typeof value === "string") return this.#textOf(name, value);
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) return value.map((item) => this.#hide(name, item));
    const fields = Object.entries(value).map(([key, field]) => [key, this.#hide(key, field)]);
    return Object.fromEntries(fields);
  }

  #textOf(name: string, text: string): string {
    if (WORD_FIELDS.has(name)) return /^[A-Za-z_]+$/.test(text) ? text : "";
    // An application's version may be any text.
    if (name === "version") return /^\d+\.\d+\.\d+(?![.\d])/.exec(text)?.[0] ?? "";
    if (text === "" || (name !== "address" && !ID_FIELDS.has(name))) return "";
    if (text === ANY_INSTANCE) return text;
    const number = this.#numbers.get(text) ?? this.#numbers.size + 1;
    this.#numbers.set(text, number);
    if (name !== "address") return number.toString(16).padStart(ANY_INSTANCE.length, "0");
    // The core refuses what is no address, and is to refuse its pseudonym too.
    return splitAddress(text) === null ? `machine-${number}` : `machine-${number}.invalid:1`;
  }
}
