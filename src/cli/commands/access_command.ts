/**
 * Access rules for the keys: `raft access …`.
 *
 * @module
 */
import { isSameBytes } from "../../bytes.ts";
import { choice, data, optional, settings, text, toggle } from "../../config/settings.ts";
import { RefusedError } from "../../errors.ts";
import type { KvAccessResult, KvAccessRule } from "../../wire/messages/kv_messages.ts";
import { keyFieldsAs, printable, toBytes } from "../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { readOptions } from "../key_value_requests.ts";

const NAME = { placeholder: "NAME", summary: "The common name of a certificate; * for anybody" };

/** Said with the first rule, and where there is none. */
const CLOSED = "from now on nobody but operators may do what no rule allows";
const OPEN =
  "there are no access rules: everybody may do what the role in their certificate allows";

function resultOf({ rules, revision }: KvAccessResult): CommandResult {
  const rows = rules.map(({ name, may, prefix }) => [name, may, printable(prefix) || '""']);
  const widest = Math.max(0, ...rows.map(([name]) => name!.length));
  const lines = rows.map(([name, may, prefix]) => `${name!.padEnd(widest)}  ${may}  ${prefix}\n`);
  return {
    document: {
      rules: rules.map(({ name, may, prefix }) => ({
        name,
        may,
        ...keyFieldsAs("prefix", prefix),
      })),
      revision,
    },
    text: lines.join("") || `${OPEN}\n`,
    table: { columns: ["name", "may", "prefix"], rows },
  };
}

/** Changes the rules as they are, also where somebody else does so at the same time. */
async function change(
  context: CommandContext,
  edit: (rules: readonly KvAccessRule[]) => readonly KvAccessRule[],
): Promise<{ readonly before: KvAccessResult; readonly after: KvAccessResult }> {
  const { keyValue } = await context.cluster();
  for (;;) {
    const before = await keyValue.access({ timeoutMs: context.remainingMs() });
    const { revision } = before;
    try {
      const rules = edit(before.rules);
      const timeoutMs = context.remainingMs();
      return { before, after: await keyValue.setAccess({ rules, revision }, { timeoutMs }) };
    } catch (error) {
      if (!(error instanceof RefusedError)) throw error;
      const now = await keyValue.access({ timeoutMs: context.remainingMs() });
      if (now.revision === revision) throw error;
    }
  }
}

/** `raft access ls` */
export const accessList = declareCommand({
  name: "access ls",
  summary: "List who may read or write which keys",
  description: "Without rules everybody may do everything, except for clients whose certificate " +
    "makes them a reader or a writer. With rules, only operators may do what no rule allows.",
  examples: { "raft access ls": "every rule", "raft access ls -o json": "for a script" },
  async run(context) {
    const { keyValue } = await context.cluster();
    return resultOf(await keyValue.access(readOptions(context)));
  },
});

/** `raft access allow NAME read|write PREFIX` */
export const accessAllow = declareCommand({
  name: "access allow",
  confirms: true,
  isWrite: true,
  summary: "Allow somebody to read or write the keys with a prefix",
  description: "This needs the certificate of an operator, who may do everything whatever the " +
    "rules. The first rule closes the cluster to all others: from then on they may only do what " +
    "a rule allows. Those who may write may also read. One rule has to cover all the keys of a " +
    "request.",
  examples: {
    "raft access allow web write web/": "the keys of a service",
    "raft access allow report read ''": "to read every key",
    "raft access allow '*' read public/": "for everybody who has a certificate",
  },
  arguments: settings({
    name: text(NAME),
    may: choice(["read", "write"], { summary: "What is allowed" }),
    prefix: data({ placeholder: "PREFIX", summary: "How the keys begin; '' for every key" }),
  }),
  async run(context, { arguments: { name, may, prefix: word } }) {
    const prefix = toBytes(word);
    const { before, after } = await change(context, (rules) => [
      ...rules.filter((rule) => rule.name !== name || !isSameBytes(rule.prefix, prefix)),
      { name, may, prefix },
    ]);
    return { ...resultOf(after), notes: before.rules.length === 0 ? [CLOSED] : [] };
  },
});

/** `raft access forbid NAME [PREFIX]` */
export const accessForbid = declareCommand({
  name: "access forbid",
  confirms: true,
  isWrite: true,
  summary: "Remove an access rule",
  description: "This needs the certificate of an operator. Watches that are no longer allowed " +
    "end at once. Removing the last rule opens the cluster to everybody who has a certificate, " +
    "and needs --force.",
  examples: {
    "raft access forbid web": "every rule for a name",
    "raft access forbid web web/": "one of them",
  },
  arguments: settings({
    name: text(NAME),
    prefix: optional(data({ placeholder: "PREFIX", summary: "Only the rule for this prefix" })),
  }),
  options: settings({ force: toggle({ summary: "Even the last rule" }) }),
  async run(context, { arguments: { name, prefix: word }, options: { force } }) {
    const prefix = word === undefined ? null : toBytes(word);
    const { after } = await change(context, (rules) => {
      const left = rules.filter((rule) =>
        rule.name !== name || (prefix !== null && !isSameBytes(rule.prefix, prefix))
      );
      if (left.length === rules.length) {
        throw new CommandFailure(`no rule allows that to "${name}"`, {
          exit: ExitCode.notFound,
          fix: ["list the rules: raft access ls"],
        });
      }
      if (left.length > 0 || force) return left;
      throw new CommandFailure("the last access rule was not taken away", {
        exit: ExitCode.refused,
        why: ["without rules everybody who has a certificate may do what their role allows"],
        fix: ["allow something else first, or open the cluster: --force"],
      });
    });
    return resultOf(after);
  },
});
