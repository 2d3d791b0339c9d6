/**
 * `raft sql migrate`: applies each file of a folder once, as a script whose first write records it.
 *
 * @module
 */
import { optional, settings, text, toggle } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { printableLines } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { positionOf } from "./script/dot_commands.ts";
import type { ScriptParts } from "./script/held_input.ts";
import { type Migration, readMigrations } from "./migrate/migration_files.ts";
import {
  baselineOf,
  type History,
  HISTORY_TABLE,
  pendingOf,
  readHistory,
  readLastId,
  recordOf,
  refusal,
} from "./migrate/migration_history.ts";
import { runScript } from "./script/run_script.ts";
import { asFailure } from "./sql_failure.ts";
import {
  connectSql,
  type Query,
  queryOn,
  scriptCallOptions,
  type SendCall,
  SqlStream,
} from "./sql_stream.ts";
import { addedStatement, readStatements } from "./statement_reader.ts";

export const sqlMigrate = declareCommand({
  name: "sql migrate",
  isWrite: true,
  isConfirmationOnly: true,
  summary: "Apply each SQL migration of a folder once",
  description: "Runs each NUMBER_name.sql or NUMBER_name/migration.sql in the order of the " +
    `numbers. Each file is one transaction, which also adds a row to ${HISTORY_TABLE}. The ` +
    "command is safe to repeat.\n\n" +
    "It exits with code 10 if an applied file has changed, if a new file does not follow all " +
    "applied ones, or if the database has tables but no record.",
  examples: {
    "raft sql migrate prisma/migrations": "apply the new migrations",
    "raft sql migrate drizzle --baseline 0007_plans": "adopt a database that has the first eight",
  },
  arguments: settings({ folder: text({ placeholder: "DIR", summary: "The migrations" }) }),
  options: settings({
    baseline: optional(text({
      placeholder: "NAME",
      summary: "Run nothing, but record the migrations up to this one as applied",
    })),
    dryRun: toggle({ summary: "List the pending migrations, and change nothing" }),
  }),
  async run(context, { arguments: { folder }, options: { baseline, dryRun } }) {
    const files = await readMigrations(context, folder);
    const migrator = new Migrator(context, await connectSql(context), files);
    if (baseline !== undefined) return await migrator.recordBaseline(baseline, dryRun);
    return await (dryRun ? migrator.listPending() : migrator.applyPending());
  },
});

class Migrator {
  readonly #context: CommandContext;
  readonly #send: SendCall;
  readonly #files: readonly Migration[];
  readonly #applied: string[] = [];

  constructor(context: CommandContext, send: SendCall, files: readonly Migration[]) {
    this.#context = context;
    this.#send = send;
    this.#files = files;
  }

  async listPending(): Promise<CommandResult> {
    const pending = pendingOf(this.#files, await this.#readHistory()).map(({ name }) => name);
    const text = pending.map((name) => `${printableLines(name)}\n`).join("");
    const notes = pending.length === 0 ? ["the database is up to date"] : [];
    return { document: { pending }, text, quietText: text, notes, hasOnlyRead: true };
  }

  async recordBaseline(last: string, dryRun: boolean): Promise<CommandResult> {
    const count = this.#files.findIndex(({ name }) => name === last) + 1;
    if (count === 0) {
      const fix = [`name one as in: --baseline ${this.#files.at(-1)!.name}`];
      throw new UsageError(`The folder has no migration ${last}`, { fix });
    }
    const { hasTables } = await this.#readHistory();
    if (!hasTables) throw refusal("The database is empty", "to apply all files, omit --baseline");
    const files = this.#files.slice(0, count);
    if (!dryRun) await this.#run(baselineOf(files));
    return {
      document: { recorded: files.map(({ name }) => name), ...(dryRun && { dryRun }) },
      text: `${dryRun ? "would record" : "recorded"} the migrations up to ${last}`,
      notes: count < this.#files.length ? ["to apply the later ones, omit --baseline"] : [],
      hasOnlyRead: dryRun,
    };
  }

  async applyPending(): Promise<CommandResult> {
    try {
      let history = await this.#readHistory();
      for (let pending; (pending = pendingOf(this.#files, history)).length > 0;) {
        history = await this.#apply(pending, history.lastId);
      }
    } catch (error) {
      throw withMigrationAdvice(asFailure(error), this.#applied);
    }
    const applied = this.#applied;
    const text = "the database is up to date";
    return { document: { applied }, text, hasOnlyRead: applied.length === 0 };
  }

  /** Applies the files as long as each one adds the last record. Returns the new history. */
  async #apply(files: readonly Migration[], lastId: number): Promise<History> {
    for (const file of files) {
      const failure = await this.#run(recordOf(file, lastId), file).then(() => null, asFailure);
      if (failure !== null) return await this.#resolve(file, lastId, failure);
      this.#report(file);
      const foundId = await readLastId(this.#newQuery()).catch(() => null);
      if (foundId !== lastId + 1) return await this.#resolve(file, lastId, null);
      lastId = foundId;
    }
    return await this.#readHistory();
  }

  /** Returns the new history. A failure does not count if another deployment has made progress. */
  async #resolve(
    file: Migration,
    lastId: number,
    failure: CommandFailure | null,
  ): Promise<History> {
    const later = await this.#readHistory().catch((error) => Promise.reject(failure ?? error));
    if (later.lastId <= lastId) {
      if (failure === null) throw refusal(`The migration ${file.name} has removed its own record`);
      const why = [...failure.why, `the failed migration is ${file.name}`];
      throw new CommandFailure(failure.message, { ...failure, why });
    }
    // The response to the commit was lost, or the VACUUM after it has failed.
    if (failure?.applied === "unknown" && later.checksums.has(file.name)) {
      this.#context.warn(printableLines(`${file.name} is applied despite: ${failure.message}`));
      this.#report(file);
    }
    return later;
  }

  #report({ name }: Migration): void {
    this.#applied.push(name);
    if (!this.#context.globals.quiet) this.#context.show(`applied ${printableLines(name)}`);
  }

  #readHistory(): Promise<History> {
    return readHistory(this.#newQuery());
  }

  /** Opens a new stream, because a failure may have ended the previous one. */
  #newQuery(): Query {
    return queryOn(new SqlStream(this.#send), () => scriptCallOptions(this.#context));
  }

  async #run(record: readonly string[], file?: Migration): Promise<void> {
    const context = this.#context;
    await runScript(context, {
      send: this.#send,
      input: () => scriptOf(record, file),
      display: { mode: undefined, isExact: false, isHidden: true },
      parameters: new Map(),
      callOptions: () => scriptCallOptions(context),
      signal: context.signal,
      autocommit: false,
    });
  }
}

async function* scriptOf(record: readonly string[], migration?: Migration): ScriptParts {
  yield record.map(addedStatement);
  if (migration === undefined) return;
  const { file, content } = migration;
  for await (const part of readStatements([content], { file })) {
    const statements = part.map((statement) => ({ ...statement, file }));
    // The checksum would not cover the file of a `.read` or an `.import`.
    const command = statements.find(({ keyword }) => keyword.startsWith("."));
    if (command !== undefined) {
      throw new UsageError(`${positionOf(command)}: A migration can only contain SQL`);
    }
    yield statements;
  }
}

function withMigrationAdvice(failure: CommandFailure, applied: readonly string[]): CommandFailure {
  const needsOtherFlag = (line: string): boolean => /--(autocommit|param)\b/.test(line);
  const fix = failure.exit === ExitCode.unknownOutcome
    ? ["run the command again: it never applies a migration twice"]
    : failure.fix.filter((line) => !needsOtherFlag(line));
  const outcome = applied.length > 0 ? "unknown" : failure.applied;
  return new CommandFailure(failure.message, { ...failure, fix, applied: outcome });
}
