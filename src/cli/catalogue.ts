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
  ...["start", "dev", "demo", "shell", "get", "put", "del", "undelete", "ls", "txn", "watch"],
  ...["export", "import", "sql", "lock", "once", "elect", "wait healthy", "status", "health"],
  ...["member ls", "member add", "member remove", "backup run", "backup restore", "doctor"],
  ...["secret new", "tls client", "tls token", "access allow"],
]);

type CommandFile = () => Promise<Readonly<Record<string, Command>>>;

/** For each heading, maps comma-separated command names to the file that defines them. */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, CommandFile>>>> = {
  "GETTING STARTED": {
    "start": () => import("./commands/start/start_command.ts"),
    "dev": () => import("./commands/dev/dev_command.ts"),
    "demo": () => import("./commands/demo/demo_command.ts"),
    "shell": () => import("./commands/shell/shell_command.ts"),
    "learn": () => import("./commands/learn_command.ts"),
  },
  "DATA": {
    "get, put": () => import("./commands/keys_command.ts"),
    "del": () => import("./commands/del/del_command.ts"),
    "undelete": () => import("./commands/del/undelete_command.ts"),
    "ls": () => import("./commands/ls_command.ts"),
    "incr": () => import("./commands/keys_command.ts"),
    "txn": () => import("./commands/txn/txn_command.ts"),
    "watch": () => import("./commands/watch/watch_command.ts"),
    "history, history keep, history compact": () => import("./commands/history_command.ts"),
    "quota, quota set": () => import("./commands/quota_command.ts"),
    "access ls, access allow, access forbid": () => import("./commands/access_command.ts"),
    "export": () => import("./commands/import/export_command.ts"),
    "import": () => import("./commands/import/import_command.ts"),
  },
  "SQL": {
    "sql": () => import("./commands/sql/sql_command.ts"),
    "sql migrate": () => import("./commands/sql/sql_migrate_command.ts"),
    "sql import": () => import("./commands/sql/sql_import_command.ts"),
    "sql export": () => import("./commands/sql/sql_export_command.ts"),
    "sql ps": () => import("./commands/sql/sql_ps_command.ts"),
    "sql kill": () => import("./commands/sql/sql_ps_command.ts"),
    "sql clear-alarm": () => import("./commands/sql/sql_ps_command.ts"),
  },
  "ANY STATE MACHINE": {
    "propose, query": () => import("./commands/machine_command.ts"),
    "work ls, work retry, work cancel, work pause, work resume": () =>
      import("./commands/work_command.ts"),
    "date reset": () => import("./commands/date_command.ts"),
    "rehearse": () => import("./commands/rehearse/rehearse_command.ts"),
  },
  "COORDINATION": {
    "lock, lock ls, lock show, lock break": () => import("./commands/lock/lock_command.ts"),
    "once": () => import("./commands/lock/once_command.ts"),
    "once ls, once show, once reset": () => import("./commands/lock/once_record_command.ts"),
    "elect, elect observe": () => import("./commands/lock/elect_command.ts"),
    "lease grant, lease keep, lease revoke, lease show, lease ls": () =>
      import("./commands/lease_command.ts"),
    "wait leader, wait healthy, wait safe-to-stop, wait key, wait absent, wait index, wait member":
      () => import("./commands/watch/wait_command.ts"),
  },
  "CLUSTER": {
    "status, health, leader": () => import("./commands/status_command.ts"),
    "events": () => import("./commands/events_command.ts"),
    "top": () => import("./commands/top_command.ts"),
    "member ls, member add, member promote, member demote, member remove, member replace": () =>
      import("./commands/member_command.ts"),
    "member set, transfer, drain, undrain": () => import("./commands/member_command.ts"),
    "leave": () => import("./commands/leave_command.ts"),
  },
  "BACKUP AND REPAIR": {
    "snapshot save, snapshot restore, snapshot inspect, snapshot verify": () =>
      import("./commands/snapshot/snapshot_command.ts"),
    "snapshot trigger": () => import("./commands/snapshot/snapshot_trigger_command.ts"),
    "backup run, backup ls, backup retire, backup clear-alarm": () =>
      import("./commands/backup/backup_command.ts"),
    "backup restore, backup verify": () => import("./commands/backup/restore_command.ts"),
    "backup keygen": () => import("./commands/backup/keygen_command.ts"),
    "recover plan, recover apply, recover rejoin": () => import("./commands/recover_command.ts"),
    "recover retire": () => import("./commands/retire_command.ts"),
    "log info, log ls, log cat, log verify, log dump, log repair": () =>
      import("./commands/log/log_command.ts"),
  },
  "TROUBLESHOOTING": {
    "bench": () => import("./commands/bench/bench_command.ts"),
    "doctor": () => import("./commands/doctor/doctor_command.ts"),
    "incident save": () => import("./commands/incident/incident_command.ts"),
    "incident show": () => import("./commands/incident/show_command.ts"),
    "simulate": () => import("./commands/simulate_command.ts"),
    "error": () => import("./commands/help_command.ts"),
  },
  "SETUP": {
    "secret new, secret ca": () => import("./commands/secret_command.ts"),
    "tls ca, tls issue, tls host, tls client, tls token, tls revoke, tls revoked, tls check": () =>
      import("./commands/tls/tls_command.ts"),
    "config show, config check, config schema": () => import("./commands/config_command.ts"),
    "completion, man, help, version": () => import("./commands/help_command.ts"),
  },
};

/** All commands, in the order in which the help page lists them. */
export const catalogue: Catalogue = Object.entries(SECTIONS).flatMap(([heading, files]) =>
  Object.entries(files).flatMap(([names, file]) =>
    names.split(", ").map((name) => ({
      name,
      heading,
      isAdvanced: !COMMON.has(name),
      load: async () => Object.values(await file()).find((command) => command.name === name)!,
    }))
  )
);
