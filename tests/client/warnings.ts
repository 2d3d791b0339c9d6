/** The warnings that the library prints, caught for a test. */

/** What is printed while `body` runs. A process prints each warning once. */
export async function warningsOf(body: () => unknown): Promise<string[]> {
  const { warn } = console;
  const warnings: string[] = [];
  console.warn = (text: string) => void warnings.push(text);
  try {
    await body();
  } finally {
    console.warn = warn;
  }
  return warnings;
}
