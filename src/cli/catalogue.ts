/**
 * Every command by its name, and the file that it is in.
 *
 * To add one, declare it in the file of its noun in `commands/`, or in a new file for a new noun,
 * and write its name behind that file below, under the heading where help is to list it. The
 * declaration is all there is to write: flags, arguments, help page, TAB completion and the three
 * forms of output follow from it. A file in `commands/` exports its commands and nothing else.
 *
 * A file is loaded when one of its commands is run: one that is not used costs nothing.
 *
 * @module
 */
import type { Catalogue, Command } from "./command.ts";

/** The commands of every day, which are all that the overview shows unless more is asked for. */
const EVERY_DAY: ReadonlySet<string> = new Set([
  ...["start", "demo", "shell", "get", "put", "del", "undelete", "ls", "incr", "txn", "watch"],
  ...["export", "import", "lock", "once", "elect", "wait healthy", "status", "health"],
  ...["member ls", "member add", "member remove", "snapshot save", "snapshot restore", "doctor"],
]);

/** The commands with these names, which are in one file and below one heading of the help page. */
function entries(
  heading: string,
  file: () => Promise<Readonly<Record<string, Command>>>,
  names: readonly string[],
): Catalogue {
  return names.map((name) => ({
    name,
    heading,
    isRare: !EVERY_DAY.has(name),
    load: async () => Object.values(await file()).find((command) => command.name === name)!,
  }));
}

/** Every command, in the order of the help page. */
export const catalogue: Catalogue = [
  ...entries("GETTING STARTED", () => import("./commands/start.ts"), ["start"]),
  ...entries("GETTING STARTED", () => import("./commands/demo.ts"), ["demo"]),
  ...entries("GETTING STARTED", () => import("./commands/shell.ts"), ["shell"]),
  ...entries("GETTING STARTED", () => import("./commands/learn.ts"), ["learn"]),
  ...entries("DATA", () => import("./commands/keys.ts"), ["get", "put"]),
  ...entries("DATA", () => import("./commands/del.ts"), ["del"]),
  ...entries("DATA", () => import("./commands/undelete.ts"), ["undelete"]),
  ...entries("DATA", () => import("./commands/ls.ts"), ["ls"]),
  ...entries("DATA", () => import("./commands/keys.ts"), ["incr"]),
  ...entries("DATA", () => import("./commands/txn.ts"), ["txn"]),
  ...entries("DATA", () => import("./commands/watch.ts"), ["watch"]),
  ...entries("DATA", () => import("./commands/history.ts"), [
    "history",
    "history keep",
    "history compact",
  ]),
  ...entries("DATA", () => import("./commands/quota.ts"), ["quota", "quota set"]),
  ...entries("DATA", () => import("./commands/access.ts"), [
    "access ls",
    "access allow",
    "access forbid",
  ]),
  ...entries("DATA", () => import("./commands/export.ts"), ["export"]),
  ...entries("DATA", () => import("./commands/import.ts"), ["import"]),
  ...entries("ANY STATE MACHINE", () => import("./commands/machine.ts"), ["propose", "query"]),
  ...entries("COORDINATION", () => import("./commands/lock.ts"), [
    "lock",
    "lock ls",
    "lock show",
    "lock break",
  ]),
  ...entries("COORDINATION", () => import("./commands/once.ts"), ["once"]),
  ...entries("COORDINATION", () => import("./commands/elect.ts"), ["elect", "elect observe"]),
  ...entries("COORDINATION", () => import("./commands/lease.ts"), [
    "lease grant",
    "lease keep",
    "lease revoke",
    "lease show",
    "lease ls",
  ]),
  ...entries("COORDINATION", () => import("./commands/wait.ts"), [
    "wait leader",
    "wait healthy",
    "wait key",
    "wait absent",
    "wait index",
    "wait member",
  ]),
  ...entries("CLUSTER", () => import("./commands/status.ts"), ["status", "health", "leader"]),
  ...entries("CLUSTER", () => import("./commands/events.ts"), ["events"]),
  ...entries("CLUSTER", () => import("./commands/top.ts"), ["top"]),
  ...entries("CLUSTER", () => import("./commands/member.ts"), [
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
  ...entries("BACKUP AND REPAIR", () => import("./commands/snapshot.ts"), [
    "snapshot save",
    "snapshot restore",
    "snapshot inspect",
    "snapshot verify",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/snapshot_trigger.ts"), [
    "snapshot trigger",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/recover.ts"), [
    "recover plan",
    "recover apply",
    "recover rejoin",
  ]),
  ...entries("BACKUP AND REPAIR", () => import("./commands/log.ts"), [
    "log info",
    "log ls",
    "log cat",
    "log verify",
    "log dump",
    "log repair",
  ]),
  ...entries("TROUBLESHOOTING", () => import("./commands/bench.ts"), ["bench"]),
  ...entries("TROUBLESHOOTING", () => import("./commands/doctor.ts"), ["doctor"]),
  ...entries("TROUBLESHOOTING", () => import("./commands/simulate.ts"), ["simulate"]),
  ...entries("TROUBLESHOOTING", () => import("./commands/help.ts"), ["error"]),
  ...entries("SET-UP", () => import("./commands/tls.ts"), [
    "tls ca",
    "tls issue",
    "tls client",
    "tls check",
  ]),
  ...entries("SET-UP", () => import("./commands/config.ts"), [
    "config show",
    "config check",
    "config schema",
  ]),
  ...entries("SET-UP", () => import("./commands/help.ts"), [
    "completion",
    "man",
    "help",
    "version",
  ]),
];
