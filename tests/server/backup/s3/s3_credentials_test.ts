import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  credentialsFromVariables,
  parseCredentials,
} from "../../../../src/server/backup/s3/s3_credentials.ts";
import { UsageError } from "../../../../src/base/usage_error.ts";

const CREDENTIALS = { accessKeyId: "KEY-ID", secretAccessKey: "very/secret=" };
const KEYS = "aws_access_key_id = KEY-ID\naws_secret_access_key = very/secret=\n";
const OTHER_KEYS = "aws_access_key_id = b\naws_secret_access_key = c\naws_session_token = d\n";

describe("parseCredentials", () => {
  const accepted: Record<string, string> = {
    "a file of the AWS tools with CRLF": `[default]\n${KEYS}`.replaceAll("\n", "\r\n"),
    "lines that end with CR": `[default]\n${KEYS}`.replaceAll("\n", "\r"),
    "quoted variables":
      "# ours\nexport RAFT_S3_ACCESS_KEY_ID='KEY-ID'\nAWS_SECRET_ACCESS_KEY=\"very/secret=\"",
    "tabs": "export\tAWS_ACCESS_KEY_ID=KEY-ID\n\taws_secret_access_key\t=\tvery/secret=\t\n",
    "comments after values":
      "aws_access_key_id=KEY-ID  # for backups\naws_secret_access_key='very/secret=' ; it's new\n" +
      "aws_session_token= # not needed\n; aws_access_key_id=old\n",
    "shell statements that end with a semicolon":
      'export AWS_ACCESS_KEY_ID="KEY-ID";\nexport AWS_SECRET_ACCESS_KEY=very/secret=; # new\n',
    "[default] before another profile": `[default]\n${KEYS}[other]\n${OTHER_KEYS}`,
    "[default] after another profile": `[other]\n${OTHER_KEYS}[profile default] # ours\n${KEYS}`,
    "[default] without the token of another profile": `[default]\n${KEYS}[b]\naws_session_token=d`,
    "the only profile that has credentials": `[default]\nregion = x\n[backups]\n${KEYS}`,
    "the same key under both names": `${KEYS}RAFT_S3_ACCESS_KEY_ID=KEY-ID\n`,
  };
  for (const [name, text] of Object.entries(accepted)) {
    it(`reads ${name}`, () => assert.deepEqual(parseCredentials(text, "f"), CREDENTIALS));
  }

  it("keeps comment characters and quotes that are part of a secret", () => {
    for (const secret of ["a#b", "#ab", "a;b", "ab;", 'a"b', "'ab", 'a";b']) {
      for (const written of [secret, `"${secret}"`]) {
        const text = `aws_access_key_id = a\naws_secret_access_key = ${written}\n`;
        assert.equal(parseCredentials(text, "f").secretAccessKey, secret);
      }
    }
  });

  const rejected: Record<string, string> = {
    "several profiles without [default]": `[a]\n${KEYS}[b]\n${OTHER_KEYS}`,
    "two access keys in one profile": `[default]\n${KEYS}${OTHER_KEYS}`,
    "a secret that only another profile has":
      "[default]\naws_access_key_id=a\n[b]\naws_secret_access_key=very/secret=",
    "[default] without its key id":
      `[default]\naws_secret_access_key=very/secret=\n[b]\n${OTHER_KEYS}`,
    "a secret with a space": "aws_access_key_id=a\naws_secret_access_key=very/secret= b",
  };
  for (const [name, text] of Object.entries(rejected)) {
    it(`rejects ${name}, and does not print the secret`, () => {
      assert.throws(
        () => parseCredentials(text, "f"),
        (error) => error instanceof UsageError && !error.message.includes("very/"),
      );
    });
  }
});

describe("credentialsFromVariables", () => {
  it("ignores AWS variables, and does not print an invalid value", () => {
    const others = { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b" };
    assert.throws(() => credentialsFromVariables(others, "here"), /no access key id in here/);
    const isDiscreet = ({ message }: Error): boolean => !message.includes("cret");
    assert.throws(
      () => credentialsFromVariables({ RAFT_S3_ACCESS_KEY_ID: "se\ncret" }, "here"),
      isDiscreet,
    );
  });
});
