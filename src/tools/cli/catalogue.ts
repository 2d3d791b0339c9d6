/**
 * The list of all CLI commands and the files that define them.
 *
 * To add a command:
 *
 * 1. Declare it in `commands/`, in the file for its noun (such as `member` or `lease`). Create a
 *    new file for a new noun.
 * 2. Add its name to that file's entry below, under the heading where the help page should list it.
 *
 * Flag and argument parsing, the help page, tab completion and the three output formats are all
 * derived from the declaration. A `…_command.ts` file exports only commands. A noun that needs
 * helper files gets its own folder.
 *
 * Command files are loaded lazily, so unused commands add no startup time.
 *
 * @module
 */
import type { Catalogue, Command } from "./command.ts";

/** By default, the help overview lists only these commands. */
const COMMON: ReadonlySet<string> = new Set([
  ...["start", "demo", "shell", "get", "put", "del", "undelete", "ls", "incr", "txn", "watch"],
  ...["export", "import", "lock", "once", "elect", "wait healthy", "status", "health"],
  ...["member ls", "member add", "member remove", "snapshot save", "snapshot restore", "doctor"],
]);

function entries(
  heading: string,
  file: () => Promise<Readonly<Record<string, Command>>>,
  names: readonly string[],
): Catalogue {
  return names.map((name) => ({
    name,
    heading,
    isRare: !COMMON.has(name),
    load: async () => Object.values(await file()).find((command) => command.name === name)!,
  }));
}

/** All commands, in the order in which the help page lists them. */
export const catalogue: Catalogue = [
  ...entries("GETTING STARTED", () => import("./commands/start/start_command.ts"), ["start"]),
  ...entries("GETTING STARTED", () => import("./commands/demo/demo_command.ts"), ["demo"]),
  ...entries("GETTING STARTED", () => import("./commands/shell/shell_command.ts"), ["shell"]),
  ...entries("GETTING STARTED", () => import("./commands/learn_command.ts"), ["learn"]),
  ...entries("DATA", () => import("./commands/keys_command.ts"), ["get", "put"]),
  ...entries("DATA", () => import("./commands/del/del_command.ts"), ["del"]),
  ...entries("DATA", () => import("./commands/del/undelete_command.ts"), ["undelete"]),
  ...entries("DATA", () => import("./commands/ls_command.ts"), ["ls"]),
  ...entries("DATA", () => import("./commands/keys_command.ts"), ["incr"]),
  ...entries("DATA", () => import("./commands/txn/txn_command.ts"), ["txn"]),
  ...entries("DATA", () => import("./commands/watch/watch_command.ts"), ["watch"]),
  ...entries("DATA", () => import("./commands/history_command.ts"), [
    "history",
    "history keep",
    "history compact",
  ]),
  ...entries("DATA", () => import("./commands/quota_command.ts"), ["quota", "quota set"]),
  ...entries("DATA", () => import("./commands/access_command.ts"), [
    "access ls",
    "access allow",
    "access forbid",
  ]),
  ...entries("DATA", () => import("./commands/import/export_command.ts"), ["export"]),
  ...entries("DATA", () => import("./commands/import/import_command.ts"), ["import"]),
  ...entries("ANY STATE MACHINE", () => import("./commands/machine_command.ts"), [
    "propose",
    "query",
  ]),
  ...entries("ANY STATE MACHINE", () => import("./commands/rehearse/rehearse_command.ts"), [
    "rehearse",
  ]),
  ...entries("COORDINATION", () => import("./commands/lock/lock_command.ts"), [
    "lock",
    "lock ls",
    "lock show",
    "lock break",
  ]),
  ...entries("COORDINATION", () => import("./commands/lock/once_command.ts"), ["once"]),
  ...entries("COORDINATION", () => import("./commands/lock/once_record_command.ts"), [
    "once ls",
    "once show",
    "once reset",
  ]),
  ...entries("COORDINATION", () => import("./commands/lock/elect_command.ts"), [
    "elect",
    "elect observe",
  ]),
  ...entries("COORDINATION", () => import("./commands/lease_command.ts"), [
    "lease grant",
    "lease keep",
    "lease revoke",
    "lease show",
    "lease ls",
  ]),
  ...entries("COORDINATION", () => import("./commands/watch/wait_command.ts"), [
    "wait leader",
    "wait healthy",
    "wait safe-to-stop",
    "wait key",
    "wait absent",
    "wait index",
    "wait member",
  ]),
  ...entries("CLUSTER", () => import("./commands/status_command.ts"), [
    "status",
    "health",
    "leader",
  ]),
  ...entries("CLUSTER", () => import("./commands/events_command.ts"), ["events"]),
  ...entries("CLUSTER", () => import("./commands/top_command.ts"), ["top"]),
  ...entries("CLUSTER", () => import("./commands/member_command.ts"), [
    "member ls",
    "member add",
    "member promote",
    "member demote",
    "member remove",
    "member replace",
    "member set",
    "transfer",
    "drain",
    "undrain",
  ]),
  ...entries("CLUSTER", () => import("./commands/leave_command.ts"), ["leave"]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/snapshot/snapshot_command.ts"), [
    "snapshot save",
    "snapshot restore",
    "snapshot inspect",
    "snapshot verify",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/snapshot/snapshot_trigger_command.ts"), [
    "snapshot trigger",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/backup/backup_command.ts"), [
    "backup run",
    "backup ls",
    "backup retire",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/backup/restore_command.ts"), [
    "backup restore",
    "backup verify",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/recover_command.ts"), [
    "recover plan",
    "recover apply",
    "recover rejoin",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/retire_command.ts"), [
    "recover retire",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/log/log_command.ts"), [
    "log info",
    "log ls",
    "log cat",
    "log verify",
    "log dump",
    "log repair",
  ]),
  ...entries("TROUBLESHOOTING", () => import("./commands/bench/bench_command.ts"), ["bench"]),
  ...entries("TROUBLESHOOTING", () => import("./commands/doctor/doctor_command.ts"), ["doctor"]),
  ...entries("TROUBLESHOOTING", () => import("./commands/incident/incident_command.ts"), [
    "incident save",
  ]),
  ...entries("TROUBLESHOOTING", () => import("./commands/incident/show_command.ts"), [
    "incident show",
  ]),
  ...entries("TROUBLESHOOTING", () => import("./commands/simulate_command.ts"), ["simulate"]),
  ...entries("TROUBLESHOOTING", () => import("./commands/help_command.ts"), ["error"]),
  ...entries("SETUP", () => import("./commands/tls/tls_command.ts"), [
    "tls ca",
    "tls issue",
    "tls host",
    "tls client",
    "tls check",
  ]),
  ...entries("SETUP", () => import("./commands/config_command.ts"), [
    "config show",
    "config check",
    "config schema",
  ]),
  ...entries("SETUP", () => import("./commands/help_command.ts"), [
    "completion",
    "man",
    "help",
    "version",
  ]),
];
