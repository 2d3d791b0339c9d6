/**
 * Parses the text format of `raft txn`:
 *
 * ```
 * if balance/ada = 7           one condition per line; all must be true
 * if balance/bob absent
 * then put balance/ada 3       steps to run, in order, if they are true
 * then put balance/bob 4
 * else get balance/ada         steps to run otherwise
 * ```
 *
 * Arguments are quoted as in `raft shell`.
 *
 * The format of `etcdctl txn` is also accepted. It has three sections separated by empty lines:
 * comparisons such as `value("key") = "7"`, success steps and failure steps. That format uses the
 * quoting rules of etcdctl (etcdctl_tokens.ts).
 *
 * @module
 */
import type {
  Compare,
  Transaction,
  TransactionStep,
} from "../../../client/key_value/transaction.ts";
import {
  duration,
  integer,
  optional,
  type Settings,
  settings,
  type SettingShape,
  type SettingValues,
  toggle,
} from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { TTL_MS_MAX } from "../../../base/limits.ts";
import { toBytes } from "../../bytes_text.ts";
import { readFlags } from "../../line/parser.ts";
import { checkComment, readWords, type Word } from "../shell/run_batch.ts";
import { splitCompare, splitStep } from "./etcdctl_tokens.ts";
import { lifetimeFields } from "../../key_value_requests.ts";

type Words = readonly string[];

interface TransactionClauses {
  readonly compare: Compare[];
  readonly then: TransactionStep[];
  readonly else: TransactionStep[];
}

export function parseTransactionText(text: string): Transaction {
  const parts: TransactionClauses = { compare: [], then: [], else: [] };
  const lines = text.split(/\r?\n/);
  const first = lines.find((line) => /^\s*[^\s#]/.test(line)) ?? "";
  const isNative = /^\s*(if|then|else)\s/.test(first);
  // In the etcdctl format, each empty line starts the next section.
  let part = 0;
  for (const [position, line] of lines.entries()) {
    try {
      const content = line.trim();
      if (content === "") part += 1;
      else if (content.startsWith("#")) checkComment(content);
      else if (isNative) addLine(parts, readWords(line));
      else addEtcdctlLine(parts, part, content);
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      const { why, fix } = error;
      throw new UsageError(`Line ${position + 1}: ${error.message}`, { why, fix, cause: error });
    }
  }
  return parts;
}

function addLine(parts: TransactionClauses, line: readonly Word[]): void {
  const [first, ...words] = line.map(({ text }) => text);
  if (first === "if") parts.compare.push(parseCompare(words, line.at(-1)!.isQuoted));
  else if (first === "then") parts.then.push(parseStep(words));
  else if (first === "else") parts.else.push(parseStep(words));
  else throw new UsageError(`Cannot use "${first}" here: expected if, then or else`);
}

function addEtcdctlLine(parts: TransactionClauses, part: number, line: string): void {
  if (part === 0) parts.compare.push(parseEtcdctlCompare(line));
  else if (part === 1) parts.then.push(parseEtcdctlStep(line));
  else if (part === 2) parts.else.push(parseEtcdctlStep(line));
  else {throw new UsageError(
      "Too many sections: expected comparisons, success steps and failure " +
        "steps, separated by single empty lines",
    );}
}

/** Maps numeric comparison targets, in raft and etcdctl spelling, to fields of `Compare`. */
const NUMBERS = {
  revision: "revision",
  mod: "revision",
  m: "revision",
  created: "createRevision",
  create: "createRevision",
  c: "createRevision",
  version: "version",
  ver: "version",
  lease: "leaseId",
} as const;
const RELATIONS = ["=", "!=", "<", ">"] as const;
type CompareOperator = typeof RELATIONS[number];

const COMPARE_FORMS = [
  "if KEY = VALUE, also with !=, < or >",
  "if KEY exists, if KEY absent",
  "if KEY revision 17, also created, version or lease, and with =, !=, < or > before the number",
  "for each key with a prefix: if --prefix P …",
];

/** Matches a number that has a sign, or that is not padded with zeros. */
const PLAIN_NUMBER = /^(?:[+-]\d+|0|[1-9]\d*)(?:\.\d+)?$|^[+-]?\.\d+$/;

/** The store orders values as text, in which 10 is less than 9. */
function refuseNumericOrder(relation: CompareOperator, operand: string): void {
  const isOrder = relation === "<" || relation === ">";
  if (!isOrder || !PLAIN_NUMBER.test(operand)) return;
  throw new UsageError(`Cannot use ${relation} with the number ${operand}`, {
    why: ["values are compared as text, in which 10 is less than 9"],
    fix: [
      "to compare numbers, read the key, compare it in your script, and use: if KEY revision N",
      `if all values have the same length, or to compare as text, quote it: "${operand}"`,
    ],
  });
}

function parseCompare(words: Words, isOperandQuoted: boolean): Compare {
  const isPrefix = words[0] === "--prefix";
  const [name, what, ...rest] = isPrefix ? words.slice(1) : words;
  if (name === undefined || what === undefined) throw badCompare();
  const keys = isPrefix ? { prefix: toBytes(name) } : { key: toBytes(name) };
  if (rest.length === 0 && (what === "absent" || what === "exists")) {
    return { ...keys, exists: what === "exists" };
  }
  if (isRelation(what) && rest.length === 1) {
    if (!isOperandQuoted) refuseNumericOrder(what, rest[0]!);
    return { ...keys, is: what, value: toBytes(rest[0]!) };
  }
  if (!Object.hasOwn(NUMBERS, what)) throw badCompare();
  const [is, number] = rest.length === 1 ? ["=", rest[0]!] : rest;
  if (is === undefined || !isRelation(is) || number === undefined || rest.length > 2) {
    throw badCompare();
  }
  return { ...keys, is, [NUMBERS[what as keyof typeof NUMBERS]]: parseNumber(number) };
}

function parseEtcdctlCompare(line: string): Compare {
  const { target = "", key = "", relation = "", operand = "", isOperandQuoted } =
    splitCompare(line) ?? {};
  const isValue = target === "value" || target === "val";
  if (!(isValue || Object.hasOwn(NUMBERS, target)) || !isRelation(relation)) {
    throw new UsageError("Invalid comparison", {
      fix: [
        'expected TARGET("KEY") = "VALUE", where TARGET is value, create, mod, version or lease',
        `or begin each line with if, then or else: ${COMPARE_FORMS[0]}`,
      ],
    });
  }
  const keys = { key: toBytes(key), is: relation };
  if (isValue && !isOperandQuoted) refuseNumericOrder(relation, operand);
  if (isValue) return { ...keys, value: toBytes(operand) };
  const number = parseNumber(target === "lease" ? decimalLeaseId(operand) : operand);
  return { ...keys, [NUMBERS[target as keyof typeof NUMBERS]]: number };
}

/**
 * etcdctl prints lease ids as 16 hexadecimal digits. Any other id is already decimal, because `raft
 * lease grant` prints ids without padding.
 */
function decimalLeaseId(id: string): string {
  if (!/^[\da-f]{16}$/i.test(id)) return id;
  const number = parseInt(id, 16);
  if (Number.isSafeInteger(number)) return String(number);
  throw new UsageError(`Cannot use the lease id ${id}, which an etcd client chose`, {
    fix: ["use the decimal id that raft lease ls shows for this lease"],
  });
}

function badCompare(): UsageError {
  return new UsageError("Invalid comparison", { fix: COMPARE_FORMS });
}

function isRelation(word: string): word is CompareOperator {
  return (RELATIONS as readonly string[]).includes(word);
}

function parseNumber(text: string): number {
  const number = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(number)) return number;
  throw new UsageError(`Cannot compare with "${text}": expected a non-negative integer`);
}

const previous = toggle({ summary: "Show the previous value" });
const prefix = toggle({ summary: "Every key that begins with KEY" });
const asOf = optional(integer({ placeholder: "N", summary: "Read at this revision", min: 1 }));
const limit = optional(
  integer({ placeholder: "N", summary: "Return at most this many keys", min: 1 }),
);

const PUT = settings({
  ttl: optional(duration({ summary: "Time until the key expires", min: 1, max: TTL_MS_MAX })),
  lease: optional(integer({ placeholder: "ID", summary: "The lease of the key", min: 1 })),
  previous,
  prevKv: previous,
});
const GET = settings({ prefix, revision: asOf, rev: asOf, limit });
const LIST = settings({ revision: asOf, limit });
const DELETE = settings({ prefix, previous, prevKv: previous });

function parseEtcdctlStep(line: string): TransactionStep {
  const words = splitStep(line, isCompleteStep);
  return parseStep(words[0] === "put" ? withDecimalLeaseId(words) : words);
}

function isCompleteStep([name, ...words]: Words): boolean {
  if (name === "put") return readFlags(withDecimalLeaseId(words), PUT).operands.length >= 2;
  const flags: Settings = name === "del" ? DELETE : GET;
  return readFlags(words, flags).operands.length >= 1;
}

function withDecimalLeaseId(words: Words): Words {
  const flagsEnd = words.includes("--") ? words.indexOf("--") : words.length;
  return words.map((word, at) => {
    if (at >= flagsEnd) return word;
    if (words[at - 1] === "--lease") return decimalLeaseId(word);
    return word.replace(/(?<=^--lease=).*/, decimalLeaseId);
  });
}

function parseStep([name, ...words]: Words): TransactionStep {
  switch (name) {
    case "put": {
      const { operands: [key, value], options } = parseWords(words, PUT, "put KEY VALUE");
      const { ttl, lease } = options;
      if (ttl !== undefined && lease !== undefined) {
        throw new UsageError("Cannot use --ttl and --lease together");
      }
      const lifetime = lifetimeFields(ttl, lease);
      const returnPrevious = options.previous || options.prevKv;
      return { put: toBytes(key!), value: toBytes(value!), returnPrevious, ...lifetime };
    }
    case "get": {
      const { operands: [key], options } = parseWords(words, GET, "get KEY");
      const revision = options.revision ?? options.rev ?? 0;
      if (revision !== (options.rev ?? revision)) {
        throw new UsageError("Cannot use --revision and --rev together");
      }
      if (options.prefix) return { list: toBytes(key!), revision, limit: options.limit ?? 0 };
      return { get: toBytes(key!), revision };
    }
    case "ls": {
      const { operands: [key], options } = parseWords(words, LIST, "ls PREFIX");
      return { list: toBytes(key!), revision: options.revision ?? 0, limit: options.limit ?? 0 };
    }
    case "del": {
      const { operands: [key], options } = parseWords(words, DELETE, "del KEY");
      const returnPrevious = options.previous || options.prevKv;
      if (options.prefix) return { deletePrefix: toBytes(key!), returnPrevious };
      return { delete: toBytes(key!), returnPrevious };
    }
    default:
      throw new UsageError(`Unknown step "${name ?? ""}"`, {
        fix: ["expected put KEY VALUE, get KEY, ls PREFIX or del KEY"],
      });
  }
}

/** The number of operands must match `usage`, such as `put KEY VALUE`. */
function parseWords<S extends SettingShape>(
  words: Words,
  group: Settings<S>,
  usage: string,
): { readonly operands: readonly string[]; readonly options: SettingValues<S> } {
  const { operands, options } = readFlags(words, group);
  const count = usage.split(" ").length - 1;
  if (operands.length === count) return { operands, options };
  const missing = operands.length < count ? "Missing argument" : "Too many arguments";
  throw new UsageError(`${missing}: expected ${usage}`, {
    fix: [
      "put quotes around a word that contains spaces",
      "put -- before a word that begins with -",
    ],
  });
}
