/** Fuzz targets for text files, lines and arguments. Invalid input must cause a clean error. */
import assert from "node:assert/strict";
import { parseEntries } from "../../src/server/autopilot/discovery.ts";
import { parseCredentials } from "../../src/server/backup/s3/s3_credentials.ts";
import { keyText, parseKeyText } from "../../src/server/pages/keys/key_names.ts";
import { openImport } from "../../src/cli/commands/import/import_file.ts";
import { catalogue } from "../../src/cli/catalogue.ts";
import {
  findDuplicateKeys,
  findRoundedNumber,
  jsonSourceAt,
} from "../../src/base/text/json_source.ts";
import { parseCommandLine } from "../../src/cli/line/parser.ts";
import {
  checkConfigurationFile,
  readConfigurationFile,
} from "../../src/cli/settings/read_configuration.ts";
import { checkArguments, resolveSettings } from "../../src/cli/settings/resolve_settings.ts";
import {
  isJsonObject,
  type Json,
  type JsonObject,
  NoSuchFieldError,
  readField,
} from "../../src/cli/format/json.ts";
import { splitWords } from "../../src/cli/commands/shell/run_batch.ts";
import { parseTransactionJson } from "../../src/client/key_value/transaction_parser.ts";
import { parseTransactionText } from "../../src/cli/commands/txn/transaction_text.ts";
import { readAllLines } from "../../src/cli/read_lines.ts";
import { encodeTransaction } from "../../src/client/key_value/transaction.ts";
import {
  normalizeAddress,
  parseAddressList,
  parsePeers,
} from "../../src/base/text/parse_address.ts";
import { globalSettings } from "../../src/cli/flags/global_settings.ts";
import { parseDuration, parseSize } from "../../src/base/text/units.ts";
import { UsageError } from "../../src/base/usage_error.ts";
import { InvalidRequestError } from "../../src/base/errors.ts";
import { parseLockRecord } from "../../src/adapters/files/lock_record.ts";
import { formatRequestId } from "../../src/wire/messages/command_id.ts";
import { requestIdFromText } from "../../src/client/idempotency_key.ts";
import { encodeKvCommand } from "../../src/wire/key_value/kv_codec.ts";
import type { Target } from "./fuzzer.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const refusals = [UsageError];

/** Tokens that are significant in JSON or as JavaScript property names. */
const jsonWords = [
  ...['"', "{", "}", "[", "]", ":", ",", "null", "true", "-1", "1e999", "0.5", "9007199254740993"],
  ...['"\\ud800"', '"\\u0000"', '"__proto__"', '"constructor"', '"base64"', '"====",', "\ufeff"],
];

/** Tokens that are special in at least one text format. */
const textWords = [
  ...["\n", "\r\n", "\0", "\t", " ", '"', "'", "\\", "#", "=", ",", ":", "--", "-", "%", "[", "]"],
  ...[
    "\ufeff",
    "é",
    "😀",
    "\u2028",
    "0",
    "99999999999999999999",
    "1e9",
    "constructor",
    "__proto__",
  ],
];

async function* inChunks(bytes: Uint8Array): AsyncGenerator<Uint8Array, void> {
  for (let start = 0; start < bytes.length; start += 50) yield bytes.subarray(start, start + 50);
}

function textTarget(
  name: string,
  samples: readonly string[],
  read: (text: string) => unknown,
  more: Partial<Target> = {},
): Target {
  return {
    name,
    samples: () => samples.map((sample) => encoder.encode(sample)),
    words: textWords,
    read: (input) => read(decoder.decode(input)),
    refusals,
    ...more,
  };
}

/** A response for `--field` to select from. */
const document: JsonObject = {
  leader: { id: 1, address: "127.0.0.1:7238" },
  members: [{ id: 1, address: "127.0.0.1:7238" }],
  healthy: true,
  lease: null,
};

const configurationFile = JSON.stringify({
  listen: "127.0.0.1:7238",
  peers: "1=10.0.0.1:7238,2=10.0.0.2:7238",
  electionTimeout: "1s",
});

const transactionJson = JSON.stringify({
  compare: [{ key: "a", is: "=", value: "1" }, {
    prefix: "Yg==",
    keyEncoding: "base64",
    version: 0,
  }],
  then: [{ put: "a", value: "Mg==", encoding: "base64", ttlMs: 5 }, { get: "b" }, { list: "c" }],
  else: [{ delete: "a" }, { then: [{ deletePrefix: "d" }] }],
});

export const textTargets: readonly Target[] = [
  textTarget("key name", ["orders/1", "a\\\\b\\xff\\x20/é"], (text) => {
    const key = parseKeyText(text);
    assert.deepEqual(parseKeyText(keyText(key)), key);
  }, { refusals: [InvalidRequestError] }),
  {
    name: "configuration-file",
    samples: () => [encoder.encode(configurationFile)],
    words: jsonWords,
    read: async (input) => {
      const files = { read: () => Promise.resolve(input) };
      checkConfigurationFile(await readConfigurationFile(files, "raft.json"));
    },
    refusals,
  },
  {
    name: "import",
    samples: () => [
      encoder.encode('{"key":"a","value":"b"}\n{"key":"YQ==","keyEncoding":"base64","value":""}\n'),
      encoder.encode('{"key":"a","value":"b","revision":7,"lease":3,"ttlMs":500}'),
      encoder.encode('[{"key":"a","flags":3,"value":"Yg=="}]'),
      encoder.encode('{"kvs":[{"key":"YQ==","lease":3},{"key":"Yg==","value":"Yg=="}],"count":2}'),
      encoder.encode('{"a":"1",\n"b":"12345678901234567890"}'),
    ],
    words: jsonWords,
    read: async (input) => {
      const { records } = await openImport(inChunks(input), { allowEmpty: false });
      for await (const { parse } of records) parse();
    },
    refusals,
  },
  textTarget(
    "json-source",
    ['{"id":1,"a":{"b":[{"c":1,"\\u0063":"}:"}]},\n"id":[12345678901234567890, 1.5e300]}'],
    (text) => {
      findRoundedNumber(text);
      const parsed: Json = JSON.parse(text);
      findDuplicateKeys(text);
      assert.deepEqual(findDuplicateKeys(JSON.stringify(parsed)), []);
      const source = jsonSourceAt(text, ["id"]);
      if (!isJsonObject(parsed)) return;
      const names = Object.keys(parsed).filter((name) => name.toLowerCase() === "id");
      if (names.length === 1) assert.deepEqual(JSON.parse(source!), parsed[names[0]!]);
    },
    { words: jsonWords, refusals: [SyntaxError] },
  ),
  {
    name: "lines",
    samples: () => [encoder.encode("put a 1\nget a\r\n\nput \xff b")],
    words: textWords,
    read: async (input) => {
      for (const line of await readAllLines(inChunks(input))) splitWords(line);
    },
    refusals,
  },
  textTarget(
    "transaction-json",
    [transactionJson],
    (text) => encodeKvCommand(encodeTransaction(parseTransactionJson(text))),
    { words: jsonWords, refusals: [UsageError, InvalidRequestError] },
  ),
  textTarget(
    "transaction-text",
    [
      "if balance/ada = 7\nif --prefix b version > 3\nthen put a 3 --ttl 5s\nelse get a\n",
      'value("key") = "7"\nmod("key") > "0"\n\nput key 8\n\nget key\n',
      'val(`k`) != "\\xff\\u00e9" # c\n\nput \'k\' {"a":1} --lease=000000000000001a\n\nput "\\101" #f # c\n',
    ],
    (text) => encodeKvCommand(encodeTransaction(parseTransactionText(text))),
    { refusals: [UsageError, InvalidRequestError] },
  ),
  textTarget(
    "command-line",
    [
      "put --ttl 30s here yes",
      "txn -o json",
      "start --id 1 --peers 1=10.0.0.1:7238 --listen [::1]:7238",
      "lock backup --try -- ./backup.sh -x",
      "--endpoints 127.0.0.1:7238 get a --field value",
    ],
    async (text) => {
      const parsed = await parseCommandLine(text.split(" "), catalogue);
      const noOthers = { environment: {}, file: null };
      resolveSettings(globalSettings, { flags: parsed.globalFlags, ...noOthers });
      if (parsed.command === null) return;
      resolveSettings(parsed.command.options, { flags: parsed.optionFlags, ...noOthers });
      checkArguments(parsed.command, parsed.argumentValues);
    },
  ),
  textTarget("address", ["127.0.0.1:7238", "[::1]:7238", "node-1.example:7238"], (text) => {
    const address = normalizeAddress(text);
    assert.equal(normalizeAddress(address), address, "normalizing must be idempotent");
  }),
  textTarget(
    "node-list",
    ["; old\na.example ; the first\r\n10.0.0.2:8000;[fd00::3] # x\n", '["a", "b:1"]'],
    (text) => {
      const entries = parseEntries(text, 7238);
      assert.deepEqual(parseEntries(`; 10.9.9.9\n${entries.join("\n")}`, 7238), entries);
    },
    { words: [...textWords, ";", " ; "] },
  ),
  textTarget(
    "s3-credentials",
    [
      "[other]\naws_access_key_id=o\n[default]\naws_access_key_id\t= a ; b\naws_secret_access_key = c\n",
      "export AWS_ACCESS_KEY_ID=\"a\";\r\nexport RAFT_S3_SECRET_ACCESS_KEY='c' # d\r\n",
    ],
    (text) => {
      for (const value of Object.values(parseCredentials(text, "credentials"))) {
        assert.match(value, /^[!-~]+$/, "a value must be valid in an HTTP header");
      }
    },
    { words: [...textWords, ";", "[default]", "export "] },
  ),
  textTarget("address-list", ["127.0.0.1:7238, [::1]:7238"], parseAddressList),
  textTarget("peers", ["1=10.0.0.1:7238,2=[::1]:7238"], parsePeers),
  textTarget("duration", ["500ms", "1.5h", "2m"], (text) => {
    assert.ok(parseDuration(text) >= 0);
  }),
  textTarget("size", ["512B", "64KiB", "1.5GB"], (text) => {
    assert.ok(parseSize(text) >= 0);
  }),
  textTarget(
    "request-id",
    [`raft-${"0123456789abcdef".repeat(2)}`, "nightly backup"],
    (text) => formatRequestId(requestIdFromText(text)),
    { refusals: [InvalidRequestError] },
  ),
  textTarget(
    "field-path",
    ["leader.id", "members.0.address", "members[0].id", "healthy", "lease"],
    (path) => {
      const value = readField(document, path);
      assert.notEqual(JSON.stringify(value), undefined, "the field is not in the document");
    },
    { refusals: [NoSuchFieldError] },
  ),
  textTarget(
    "lock-record",
    [
      '{"pid":7,"startTime":"9","bootId":null,"pidNamespace":null,"kernelLock":true,' +
      '"socket":null,"released":false}',
    ],
    parseLockRecord,
    { words: jsonWords, refusals: [] },
  ),
];
