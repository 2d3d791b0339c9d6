/**
 * Results of several rounds: medians, ratios, and a table of them.
 *
 * @module
 */
import { alignColumns } from "../../src/cli/format/draw_table.ts";
import { figureColumns, type Figures, mediansOf } from "./figures.ts";
import type { Measurement } from "./scenario.ts";

/** All rounds of one measurement of one system. */
export interface Result {
  readonly scenario: string;
  readonly name: string;
  readonly system: string;
  readonly rounds: readonly Figures[];
  readonly medians: Figures;
  /** The first system's figures divided by this system's. Absent for the first system. */
  readonly ratios?: Figures;
}

export class Results {
  readonly #results = new Map<string, Omit<Result, "medians">>();

  add(
    { scenario, system }: { readonly scenario: string; readonly system: string },
    measurements: readonly Measurement[],
  ): void {
    for (const { name, figures } of measurements) {
      const key = JSON.stringify([scenario, name, system]);
      const rounds = [...this.#results.get(key)?.rounds ?? [], figures];
      this.#results.set(key, { scenario, name, system, rounds });
    }
  }

  /** Returns all results, grouped by measurement. */
  list(): Result[] {
    const results = [...this.#results.values()].map((result): Result => ({
      ...result,
      medians: mediansOf(result.rounds),
    }));
    const whatOf = ({ scenario, name }: Result): string => JSON.stringify([scenario, name]);
    return [...new Set(results.map(whatOf))].flatMap((what) => {
      const [first, ...others] = results.filter((result) => whatOf(result) === what);
      const ratio = (other: Result): Result => ({
        ...other,
        ratios: ratiosOf(first!.medians, other.medians),
      });
      return [first!, ...others.map(ratio)];
    });
  }
}

function ratiosOf(first: Figures, other: Figures): Figures {
  const names = Object.keys(first).filter((name) => (other[name] ?? 0) > 0);
  return Object.fromEntries(
    names.map((name) => [name, Math.round((100 * first[name]!) / other[name]!) / 100]),
  );
}

function shown(value: number | undefined): string {
  if (value === undefined) return "";
  const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2;
  return value.toLocaleString("en", { maximumFractionDigits: digits });
}

/** Formats one table per scenario, with medians and the first system's ratio to each other. */
export function tablesOf(results: readonly Result[]): string {
  const scenarios = [...new Set(results.map(({ scenario }) => scenario))];
  return scenarios.map((scenario) => {
    const rows = results.filter((result) => result.scenario === scenario);
    const columns = Object.keys(figureColumns)
      .filter((name) => rows.some(({ medians }) => medians[name] !== undefined));
    const table = [["", "system", ...columns.map((name) => figureColumns[name]!.title)]];
    rows.forEach(({ name, system, medians, ratios }, row) => {
      const isSame = rows[row - 1]?.name === name;
      table.push([isSame ? "" : name, system, ...columns.map((column) => shown(medians[column]))]);
      if (ratios === undefined) return;
      const ratioCells = columns.map((column) =>
        figureColumns[column]!.isMoreBetter === null || ratios[column] === undefined
          ? ""
          : `× ${shown(ratios[column])}`
      );
      const base = rows.find((one) => one.name === name)!;
      table.push(["", `${base.system} / ${system}`, ...ratioCells]);
    });
    return alignColumns(table);
  }).join("\n\n");
}
