/** Reports the coverage of an exhaustive test. The test suite's summary repeats the line. */

/** Prints "counted: NAME: 12 calls, 3 states". */
export function printCounts(name: string, counts: Readonly<Record<string, number>>): void {
  const parts = Object.entries(counts).map(([what, count]) => `${count} ${what}`);
  console.log(`counted: ${name}: ${parts.join(", ")}`);
}
