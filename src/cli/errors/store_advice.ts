/** Advice for a command that was sent to a cluster with another store. */
import { isSnapshotWithoutSql, lacksKeyValueStore } from "../../base/message_text.ts";

const EXPORT_FIX = "for keys or typed state, use raft export; otherwise check the source";
/** Each row has the commands, and the advice for a cluster with a custom state machine. */
const ALTERNATIVES: readonly (readonly [RegExp, string])[] = [
  [/^incr/, "use raft propose"],
  [
    /^access/,
    "only keys and SQL have access rules; assign a role: raft tls client NAME --role ROLE",
  ],
  [/^(?:lock|once|elect|lease)/, "use a separate cluster that runs the key-value store"],
  [/^import/, "use raft propose, or restore a backup"],
  [/^quota/, "limit the state in your code"],
  [
    /^(?:undelete|history)/,
    "print an earlier typed state: raft export --from BACKUPS; or see raft help backup restore",
  ],
];

/** Returns the fix for a command that needs another store than the cluster runs, or null. */
export function otherStoreFix(error: Error, command: string = ""): string[] | null {
  if (command === "sql export" && isSnapshotWithoutSql(error.message)) return [EXPORT_FIX];
  const [, fix] = ALTERNATIVES.find(([names]) => names.test(command)) ?? [];
  return !lacksKeyValueStore(error) || fix === undefined ? null : [fix];
}
