/**
 * Checks that no object was lost that `kubectl` wrote while a node was killed.
 *
 * @module
 */

/** Object names, as reported by different `kubectl` commands. */
export interface WrittenObjects {
  /** Reported as created by `kubectl create`. */
  readonly acknowledged: ReadonlySet<string>;
  /** Returned by a list after the writes. */
  readonly listed: ReadonlySet<string>;
  /** Reported by a watch that started before the first write. */
  readonly watched: ReadonlySet<string>;
}

/** The objects in the output of `kubectl`, such as `configmap/a` in "configmap/a created". */
export function readNames(output: string): ReadonlySet<string> {
  // The last line may be incomplete.
  const lines = output.split("\n").slice(0, -1);
  return new Set(lines.flatMap((line) => /^[a-z.]+\/\S+/.exec(line)?.[0] ?? []));
}

/**
 * Returns one message per violation. An object that exists but was not acknowledged is allowed,
 * because its response may have been lost with the killed node.
 */
export function violationsOf({ acknowledged, listed, watched }: WrittenObjects): string[] {
  const lost = [...acknowledged].filter((name) => !listed.has(name));
  const missed = [...listed].filter((name) => !watched.has(name));
  return [
    ...lost.map((name) => `${name} was acknowledged and is lost`),
    ...missed.map((name) => `${name} exists, but no watch reported it`),
  ];
}
