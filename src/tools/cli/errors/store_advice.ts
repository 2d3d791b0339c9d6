/** Advice for a command that was sent to a cluster with another store. */
import { onlySqlError } from "../../../core/state_machine/state_machine_advice.ts";

const EXPORT_FIX = "for keys or typed state, use raft export; otherwise check the source";
/** Each row has the commands, the advice for SQL, and any other advice for a state machine. */
const ALTERNATIVES: readonly (readonly [RegExp, string, string?])[] = [
  [/^incr/, "use raft sql, or a libSQL client", "use raft propose"],
  [/^access/, "only keys have access rules; assign a role: raft tls client NAME --role ROLE"],
  [/^(?:lock|once|elect|lease)/, "use a separate cluster that runs the key-value store"],
  [/^import/, "load a database: raft sql import FILE", "use raft propose, or restore a backup"],
  [/^quota/, "limit the database: raft start --sql-max-size SIZE", "limit the state in your code"],
  [
    /^(?:undelete|history)/,
    "get an earlier copy of the database: raft sql export FILE --from BACKUPS --at TIME",
    "print an earlier typed state: raft export --from BACKUPS; or see raft help backup restore",
  ],
];

/** The rejection of a state machine has no code, so only its message identifies it. */
export function otherStoreOf({ message }: Error): "sql" | "custom" | null {
  if (message.includes(onlySqlError().message)) return "sql";
  return /\bnot (?:run )?the key-value store/.test(message) ? "custom" : null;
}

export function otherStoreFix(error: Error, command: string = ""): string[] | null {
  if (command === "sql export" && /not contain a SQL/.test(error.message)) return [EXPORT_FIX];
  const store = otherStoreOf(error);
  const [, sql, custom = sql] = ALTERNATIVES.find(([names]) => names.test(command)) ?? [];
  return store === null || sql === undefined ? null : [store === "sql" ? sql : custom!];
}
