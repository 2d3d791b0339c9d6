/**
 * Replaces all text that could identify a host or a person with pseudonyms. Equal values get equal
 * pseudonyms. The consensus core only compares addresses and ids, so it behaves the same way in a
 * replay.
 *
 * Text is preserved only in the fields that are listed here, and only if it is a single word. A new
 * text field in the core is therefore blanked until a developer has reviewed it and added it to a
 * list.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import type { BoxRecord } from "../../server/black_box/box_record.ts";
import { ANY_INSTANCE } from "../../base/types.ts";

/** These fields hold fixed identifiers from raft's source code, so they are safe to keep. */
const WORD_FIELDS: ReadonlySet<string> = new Set([
  ...["type", "role", "mode", "turn", "timer", "action", "status"],
  ...["of", "result", "at", "event", "code", "systemCode"],
]);

const ID_FIELDS: ReadonlySet<string> = new Set([
  "instanceId",
  "replaces",
  "clusterId",
  "formerClusterId",
  "snapshotId",
]);

export class Pseudonyms {
  readonly #pseudonymNumbers = new Map<string, number>();

  /** Returns an anonymized copy of the record. */
  anonymize(record: BoxRecord): BoxRecord {
    return this.#anonymizeValue("", record) as BoxRecord;
  }

  #anonymizeValue(name: string, value: unknown): unknown {
    if (typeof value === "string") return this.#anonymizeText(name, value);
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) return value.map((item) => this.#anonymizeValue(name, item));
    const fields = Object.entries(value).map((
      [key, field],
    ) => [key, this.#anonymizeValue(key, field)]);
    return Object.fromEntries(fields);
  }

  #anonymizeText(name: string, text: string): string {
    if (WORD_FIELDS.has(name)) return /^[A-Za-z_]+$/.test(text) ? text : "";
    // Keep only the version number, because an application's version string can contain any text.
    if (name === "version") return /^\d+\.\d+\.\d+(?![.\d])/.exec(text)?.[0] ?? "";
    if (text === "" || (name !== "address" && !ID_FIELDS.has(name))) return "";
    if (text === ANY_INSTANCE) return text;
    const number = this.#pseudonymNumbers.get(text) ?? this.#pseudonymNumbers.size + 1;
    this.#pseudonymNumbers.set(text, number);
    if (name !== "address") return number.toString(16).padStart(ANY_INSTANCE.length, "0");
    // The core rejects an invalid address, so the pseudonym of an invalid address must also be
    // invalid.
    return splitAddress(text) === null ? `machine-${number}` : `machine-${number}.invalid:1`;
  }
}
