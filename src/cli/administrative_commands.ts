/**
 * The commands that inspect or manage a cluster. They use the connections that a node reserves for
 * operators, so they work after clients have reached the connection limit.
 *
 * @module
 */

/** Each item is the name of a command, or the first word of several. */
const NAMES: ReadonlySet<string> = new Set([
  ...["status", "health", "leader", "events", "top", "doctor", "incident"],
  ...["member", "transfer", "drain", "undrain", "leave"],
  ...["wait leader", "wait healthy", "wait safe-to-stop", "wait member"],
  ...[
    "snapshot",
    "backup",
    "recover",
    "access",
    "quota",
    "work",
    "history keep",
    "history compact",
  ],
]);

export function isAdministrative(name: string): boolean {
  return NAMES.has(name) || NAMES.has(name.split(" ")[0]!);
}
