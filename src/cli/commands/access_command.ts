/**
 * The `raft access` commands, which manage the access rules for keys and SQL.
 *
 * @module
 */
import { isSameBytes } from "../../base/bytes.ts";
import { choice, data, optional, settings, text, toggle } from "../flags/settings.ts";
import { RefusedError } from "../../base/errors.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import type { KvAccessResult, KvAccessRule } from "../../wire/key_value/kv_messages.ts";
import { keyFieldsAs, printable, toBytes } from "../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { readOptions } from "../key_value_requests.ts";
import { isSqlRule, SQL_RULE_PREFIX } from "../../client/key_value/sql_rule.ts";
import { UsageError } from "../../base/usage_error.ts";
import { clusterLabel } from "../cluster/cluster_label.ts";
import { fetchMembership } from "../cluster/member_change.ts";
import { padToWidth, widestOf } from "../format/text_width.ts";
import { askYesNo } from "../read_lines.ts";

const NAME = {
  placeholder: "NAME",
  summary: "The common name of a certificate; * for all clients",
};

const ACCESS_ON_NOTE =
  "access control is now on: clients other than operators can do only what a rule allows";
const NO_RULES_NOTE =
  "there are no access rules: each client can do everything that its certificate's role allows";

function accessRulesResult({ rules, revision }: KvAccessResult): CommandResult {
  const rows = rules.map((
    { name, may, prefix },
  ) => [name, may, isSqlRule({ prefix }) ? "--sql" : printable(prefix) || '""']);
  const widest = widestOf(rows.map(([name]) => name!));
  const lines = rows.map(([name, may, prefix]) =>
    `${padToWidth(name!, widest)}  ${may}  ${prefix}\n`
  );
  return {
    document: {
      rules: rules.map(({ name, may, prefix }) => ({
        name,
        may,
        ...keyFieldsAs("prefix", prefix),
        ...isSqlRule({ prefix }) && { sql: true },
      })),
      revision,
    },
    text: lines.join("") || `${NO_RULES_NOTE}\n`,
    table: { columns: ["name", "may", "prefix"], rows },
  };
}

/** A rule with a star is valid, but the user has probably meant a pattern. */
function wildcardWarnings(name: string, prefix: string): string[] {
  const warnings = [];
  if (prefix.includes("*")) {
    const start = prefix.slice(0, prefix.indexOf("*"));
    warnings.push(
      `warning: the * in a prefix is literal, so this rule covers only keys that start with ` +
        `"${prefix}"; for all keys that start with "${start}", use the prefix ${shellQuote(start)}`,
    );
  }
  if (name !== "*" && name.includes("*")) {
    warnings.push(
      `warning: the * in a name is literal, so this rule applies only to a client named "${name}"`,
    );
  }
  return warnings;
}

function prefixOf(word: string | undefined, isSql: boolean): Uint8Array | null {
  if (word === undefined) return isSql ? toBytes(SQL_RULE_PREFIX) : null;
  if (!isSql) return toBytes(word);
  throw new UsageError("Cannot use a prefix together with --sql", {
    fix: ["run the command once for the prefix, and once with --sql"],
  });
}

async function confirmFirstRule(context: CommandContext): Promise<void> {
  const { host, globals, isInShell } = context;
  if (globals.yes) return;
  const { keyValue } = await context.cluster();
  if ((await keyValue.access({ timeoutMs: context.remainingMs() })).rules.length > 0) return;
  const effect = "first rule cuts off every SQL client that has no grant and is not an operator";
  const canAsk = host.standardInput.isTerminal && host.standardError.isTerminal && !isInShell;
  if (canAsk && await askYesNo(host, `The ${effect}. Add it to ${await clusterLabel(context)}?`)) {
    return;
  }
  throw new CommandFailure("the access rule was not added", {
    exit: ExitCode.refused,
    why: [`the ${effect}`],
    fix: [
      "to keep SQL open to all certificates, first run: raft access allow '*' write --sql --yes",
      "to add this rule without confirmation, add --yes",
    ],
  });
}

/** Retries if another client changed the rules between the read and the write. */
async function updateAccessRules(
  context: CommandContext,
  edit: (rules: readonly KvAccessRule[]) => readonly KvAccessRule[],
): Promise<{ readonly before: KvAccessResult; readonly after: KvAccessResult }> {
  const { keyValue } = await context.cluster();
  // Use a fresh timeout, because a prompt may have used up the first one.
  const { timeoutMs } = context.globals;
  for (;;) {
    const before = await keyValue.access({ timeoutMs });
    const { revision } = before;
    try {
      const rules = edit(before.rules);
      return { before, after: await keyValue.setAccess({ rules, revision }, { timeoutMs }) };
    } catch (error) {
      if (!(error instanceof RefusedError)) throw error;
      const now = await keyValue.access({ timeoutMs });
      if (now.revision === revision) throw error;
    }
  }
}

export const accessList = declareCommand({
  name: "access ls",
  summary: "List the access rules for keys and SQL",
  description: "Without rules, a client can do everything that its role allows. Rules never " +
    "restrict operators.",
  examples: {
    "raft access ls": "list all rules",
    "raft access ls -o json": "list all rules as JSON",
  },
  async run(context) {
    const { keyValue } = await context.cluster();
    return accessRulesResult(await keyValue.access(readOptions(context)));
  },
});

export const accessAllow = declareCommand({
  name: "access allow",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Allow a client to read or write keys with a prefix, or SQL",
  description: "Requires an operator certificate. After the first rule, clients other than " +
    "operators can do only what a rule allows. Write access includes read access. On a SQL " +
    "cluster, the first rule needs a confirmation or --yes, because it cuts off the other SQL " +
    "clients.",
  examples: {
    "raft access allow web write web/": "let client web write keys under web/",
    "raft access allow report read ''": "let client report read every key",
    "raft access allow '*' read public/": "let every client read keys under public/",
    "raft access allow web write --sql": "let client web read and change all tables",
  },
  arguments: settings({
    name: text(NAME),
    may: choice(["read", "write"], { summary: "The permission to grant" }),
    prefix: optional(data({ placeholder: "PREFIX", summary: "The key prefix; '' for all data" })),
  }),
  options: settings({ sql: toggle({ summary: "Grant the SQL database instead of keys" }) }),
  async run(context, { arguments: { name, may, prefix: word }, options: { sql } }) {
    const prefix = prefixOf(word, sql);
    if (prefix === null) {
      throw new UsageError("Missing PREFIX or --sql", {
        fix: ["give a key prefix, '' for all data, or --sql for the SQL database"],
      });
    }
    const { runsSql } = await fetchMembership(context);
    if (sql && !runsSql) {
      throw new UsageError("Cannot use --sql: this cluster does not run the SQL store", {
        fix: ["give a key prefix instead, or check the address"],
      });
    }
    if (runsSql) await confirmFirstRule(context);
    const { before, after } = await updateAccessRules(context, (rules) => [
      ...rules.filter((rule) => rule.name !== name || !isSameBytes(rule.prefix, prefix)),
      { name, may, prefix },
    ]);
    for (const warning of wildcardWarnings(name, printable(prefix))) context.warn(warning);
    return {
      ...accessRulesResult(after),
      warnings: before.rules.length === 0 ? [ACCESS_ON_NOTE] : [],
    };
  },
});

export const accessForbid = declareCommand({
  name: "access forbid",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Remove an access rule",
  description: "Requires an operator certificate. Watches that are no longer allowed end " +
    "immediately. Removing the last rule opens the cluster to every client with a certificate, " +
    "so it requires --force.",
  examples: {
    "raft access forbid web": "remove all rules for client web",
    "raft access forbid web web/": "remove only its rule for web/",
  },
  arguments: settings({
    name: text(NAME),
    prefix: optional(
      data({ placeholder: "PREFIX", summary: "Remove only the rule for this prefix" }),
    ),
  }),
  options: settings({
    force: toggle({ summary: "Allow removing the last rule" }),
    sql: toggle({ summary: "Remove only the rule for the SQL database" }),
  }),
  async run(context, { arguments: { name, prefix: word }, options: { force, sql } }) {
    const prefix = prefixOf(word, sql);
    const { after } = await updateAccessRules(context, (rules) => {
      const left = rules.filter((rule) =>
        rule.name !== name || (prefix !== null && !isSameBytes(rule.prefix, prefix))
      );
      if (left.length === rules.length) {
        throw new CommandFailure(`there is no matching access rule for "${name}"`, {
          exit: ExitCode.notFound,
          fix: ["list the rules: raft access ls"],
        });
      }
      if (left.length > 0 || force) return left;
      throw new CommandFailure("the last access rule was not removed", {
        exit: ExitCode.refused,
        why: [
          "without rules, every client with a certificate can do everything that its role allows",
        ],
        fix: ["add another rule first, or use --force to turn access control off"],
      });
    });
    const quietWarnings = after.rules.length === 0 ? [NO_RULES_NOTE] : [];
    return { ...accessRulesResult(after), quietWarnings };
  },
});
