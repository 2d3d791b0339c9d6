/**
 * Reads a folder of migrations. Whatever could be another tool's layout is refused, because that
 * tool's files may undo a migration.
 *
 * @module
 */
import { decodeText } from "../../../../base/text/decode_text.ts";
import { sha256Of } from "../../../../base/crypto/sha256.ts";
import { formatSize } from "../../../../base/text/units.ts";
import { UsageError } from "../../../../base/usage_error.ts";
import type { CommandContext } from "../../../command.ts";
import { readUpTo } from "../../../terminal.ts";
import { SCRIPT_BYTES_MAX } from "../script/held_input.ts";

export interface Migration {
  readonly name: string;
  readonly file: string;
  readonly content: Uint8Array;
  readonly checksum: string;
}

/** A number can have several parts, as a date has. */
const NAME = /^(\d+(?:[_-]\d+)*)([_-].*)?$/;
const DOWN_FILE = /[._-](down|undo|rollback|revert)$/i;
/** The comments with which goose, dbmate, tern and similar tools start their second section. */
const DOWN_SECTION =
  /^[ \t]*(--|\/\*)[^\w\n]*((goose|migrat\w+)[^\w\n]+)?(downs?\b|undo( migration)?[^\w\n]*$|create above).*/im;
const LAYOUT_FIX = "name each migration NUMBER_name.sql or NUMBER_name/migration.sql, and keep " +
  "the statements that undo one elsewhere";

/** Returns the migrations in the order of their numbers. */
export async function readMigrations(
  context: CommandContext,
  folder: string,
): Promise<Migration[]> {
  const { files } = await context.runtime();
  const migrations: Migration[] = [];
  const entryOfNumber = new Map<string, string>();
  for (const entry of await files.readDirectory(folder)) {
    if (entry.startsWith(".")) continue;
    const path = `${folder}/${entry}`;
    const isFile = /\.sql$/i.test(entry);
    const children = isFile ? [] : await files.readDirectory(path).catch(() => []);
    // Prisma's manual keeps a `down.sql` beside each migration.
    const scripts = children.filter((child) =>
      /^[^.].*\.sql$/i.test(child) && child !== "down.sql"
    );
    // Tools keep their own files beside the migrations, such as `meta/` and `migration_lock.toml`.
    if (!isFile && scripts.length === 0 && !/^\d/.test(entry)) continue;
    if (!isFile && scripts.join() !== "migration.sql") {
      throw unusable(path, "it is neither a SQL file, nor a folder with only migration.sql");
    }
    // Some file systems of macOS decompose accented letters.
    const name = entry.replace(/\.sql$/i, "").normalize();
    const number = numberOf(name);
    if (number === "") throw unusable(path, "its name does not start with NUMBER_");
    // The tools that use folders keep the reverse in `down.sql`, so any name is a migration.
    if (isFile && DOWN_FILE.test(name)) {
      throw unusable(path, "its name says that it undoes a migration");
    }
    // Their order would be a guess, and one could be a copy or the reverse of the other.
    const other = entryOfNumber.get(number);
    if (other !== undefined) throw unusable(path, `${other} has the same number`);
    entryOfNumber.set(number, entry);
    migrations.push(await readMigration(context, name, isFile ? path : `${path}/migration.sql`));
  }
  if (migrations.length === 0) {
    throw new UsageError(`${folder} has no migration`, { fix: [LAYOUT_FIX] });
  }
  const { compare } = new Intl.Collator("en", { numeric: true });
  return migrations.sort((a, b) => compare(numberOf(a.name), numberOf(b.name)));
}

/** Returns the parts of the number without leading zeros, or "" if the name has no number. */
function numberOf(name: string): string {
  return NAME.exec(name)?.[1]?.split(/[_-]/).map(BigInt).join("_") ?? "";
}

async function readMigration(
  context: CommandContext,
  name: string,
  file: string,
): Promise<Migration> {
  const content = await readUpTo(context.host.files.chunks(file), SCRIPT_BYTES_MAX);
  if (content.length > SCRIPT_BYTES_MAX) {
    const fix = ["split it into several migrations"];
    throw new UsageError(`${file} exceeds ${formatSize(SCRIPT_BYTES_MAX)}`, { fix });
  }
  const sql = decodeText(content, file);
  const down = DOWN_SECTION.exec(sql)?.[0].trim();
  if (down !== undefined) throw unusable(file, `"${down}" may start a section that undoes it`);
  // Git can change the line endings of a checkout.
  return { name, file, content, checksum: sha256Of(sql.replaceAll("\r\n", "\n")) };
}

function unusable(path: string, why: string): UsageError {
  return new UsageError(`Cannot use ${path} as a migration`, { why: [why], fix: [LAYOUT_FIX] });
}
