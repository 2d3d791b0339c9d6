/** The backup reference's recipe for cloud roles, with stubs for the provider and for `aws`. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import process from "node:process";
import { describe, it } from "node:test";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { openLocation, type S3Access } from "../../../src/server/backup/backup_location.ts";
import { parseCredentials } from "../../../src/server/backup/s3/s3_credentials.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { needsLinux } from "../../kit/tools.ts";
import { S3Mock } from "./s3_mock.ts";

/** Lists a mock bucket after each step, and returns the session tokens that it has received. */
async function tokensAfter(credentials: S3Access["credentials"], steps: readonly (() => void)[]) {
  const mock = new S3Mock();
  const tokens: unknown[] = [];
  mock.fault = (_, { headers }) => void tokens.push(headers["x-amz-security-token"]);
  const s3 = { endpoint: await mock.start(), region: "here", credentials };
  try {
    const location = await openLocation(await detectRuntime(), { destination: "s3://bucket", s3 });
    for (const step of steps) {
      step();
      await location.open(new AbortController().signal).list("");
    }
  } finally {
    await mock.close();
  }
  return tokens;
}

describe("the credentials of a cloud role", () => {
  it("come from a provider, which is called for each request", async () => {
    const role = { accessKeyId: "id", secretAccessKey: "secret", expiration: new Date() };
    let sessionToken = "";
    const provider = () => Promise.resolve({ ...role, sessionToken });
    const steps = [() => sessionToken = "first", () => sessionToken = "second"];
    assert.deepEqual(await tokensAfter(provider, steps), ["first", "second"]);
  });

  it(
    "come from a private file that survives a failed refresh",
    { skip: needsLinux("sh", "mv") },
    async () => {
      using folder = temporaryFolder();
      const page = readFileSync(
        new URL("../../../docs/reference/backups.md", import.meta.url),
        "utf8",
      );
      const script = /```sh\n(umask 077[^`]+)```/.exec(page)![1]!.replaceAll(
        "/run/raft-s3",
        folder.path,
      );
      const refresh = (token: string, exit: number) => () => {
        const output = `export AWS_ACCESS_KEY_ID=id\nexport AWS_SECRET_ACCESS_KEY=secret\n` +
          `export AWS_SESSION_TOKEN=${token}\nexport AWS_CREDENTIAL_EXPIRATION=2030-01-01T00:00:00+00:00`;
        const stub = `#!/bin/sh\necho '${output}'\nexit ${exit}\n`;
        writeFileSync(`${folder.path}/aws`, stub, { mode: 0o700 });
        const env = { PATH: `${folder.path}:${process.env["PATH"]}` };
        assert.equal(spawnSync("sh", ["-c", script], { env }).status, exit);
      };
      const path = `${folder.path}/credentials`;
      const read = () => parseCredentials(readFileSync(path, "utf8"), path);
      const steps = [refresh("first", 0), refresh("broken", 1), refresh("second", 0)];
      assert.deepEqual(await tokensAfter(read, steps), ["first", "first", "second"]);
      assert.equal(statSync(path).mode & 0o777, 0o600);
    },
  );
});
