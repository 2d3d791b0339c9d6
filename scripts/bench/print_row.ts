export function printRow(name: string, ...cells: readonly (string | number)[]): void {
  const text = (cell: string | number): string =>
    typeof cell === "string"
      ? cell
      : cell.toFixed(Number.isInteger(cell) || cell >= 100 ? 0 : cell < 1 ? 3 : 1);
  console.log([name.padEnd(44), ...cells.map((cell) => text(cell).padStart(12))].join(" "));
}
