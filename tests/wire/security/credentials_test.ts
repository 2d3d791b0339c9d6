import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { NetworkError, type TlsFacts, type TlsOptions } from "../../../src/base/runtime/runtime.ts";
import {
  checkTlsSource,
  Credentials,
  type TlsSource,
} from "../../../src/wire/security/credentials.ts";
import { RevocationListError } from "../../../src/wire/security/revocation_list.ts";

const { clock, files } = await detectRuntime();

/** A fake certificate or key. A certificate and a key match if they have the same text. */
function pem(label: string, text: string): string {
  return `-----BEGIN ${label}-----\n${btoa(text)}\n-----END ${label}-----\n`;
}

/** A fake network that only checks whether the key matches the certificate. */
const network = {
  examineTls: ({ certificate, key }: TlsOptions): Promise<TlsFacts> =>
    certificate.replaceAll("CERTIFICATE", "PRIVATE KEY") === key
      ? Promise.resolve({} as TlsFacts)
      : Promise.reject(new NetworkError("ETLSOPTIONS", "the key does not match the certificate")),
};

describe("Credentials", () => {
  let directory = "";

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "raft-credentials-"));
    writeFileSync(join(directory, "ca.crt"), pem("CERTIFICATE", "authority"));
  });

  afterEach(() => rmSync(directory, { recursive: true }));

  function write(name: string, text: string): void {
    const label = name.endsWith(".key") ? "PRIVATE KEY" : "CERTIFICATE";
    writeFileSync(join(directory, "new"), pem(label, text));
    renameSync(join(directory, "new"), join(directory, name));
  }

  function open(holder: "node" | "client", source: TlsSource = { directory }): Credentials {
    return new Credentials(source, { holder, clock, network, files });
  }

  it("prefer the key pair named after the role (node or client), and fall back to tls.crt and tls.key", async () => {
    const certificateOf = async (holder: "node" | "client") =>
      atob((await open(holder).reloadOrCurrent()).certificate.split("\n")[1]!);
    for (const name of ["node", "tls"]) {
      write(`${name}.crt`, name);
      write(`${name}.key`, name);
    }
    assert.deepEqual([await certificateOf("node"), await certificateOf("client")], ["node", "tls"]);
    write("client.crt", "client");
    write("client.key", "client");
    assert.deepEqual([await certificateOf("node"), await certificateOf("client")], [
      "node",
      "client",
    ]);
  });

  it("keep the old certificate and key on reload until both files have been replaced and match each other", async () => {
    write("node.crt", "one");
    write("node.key", "one");
    const credentials = open("node");
    const seen: string[] = [];
    credentials.subscribe(({ key }) => seen.push(atob(key.split("\n")[1]!)));
    assert.equal(await credentials.read(), true);
    assert.equal(await credentials.read(), false);
    write("node.key", "two");
    await assert.rejects(credentials.read(), /the key does not match the certificate/);
    assert.equal((await credentials.reloadOrCurrent()).key, pem("PRIVATE KEY", "one"));
    write("node.crt", "two");
    assert.equal(await credentials.read(), true);
    assert.deepEqual(seen, ["one", "two"]);
  });

  it("keep the last good revocation list, and load it even if the certificate is unusable", async () => {
    const [first, second] = ["1".repeat(32), "2".repeat(32)];
    const list = join(directory, "revoked.txt");
    for (const name of ["node.crt", "node.key"]) write(name, "one");
    const credentials = open("node");
    await credentials.read();
    writeFileSync(list, `${first}\nend\n`);
    assert.equal(await credentials.read(), true);
    const damages = [() => writeFileSync(list, `${second}\n`), () => rmSync(list)];
    for (const [position, damage] of damages.entries()) {
      damage();
      for (const name of ["node.crt", "node.key"]) write(name, `renewed ${position}`);
      await assert.rejects(credentials.read(), RevocationListError);
      const { revoked, key } = credentials.current!;
      assert.deepEqual([revoked, key], [[first], pem("PRIVATE KEY", `renewed ${position}`)]);
    }
    rmSync(join(directory, "ca.crt"));
    writeFileSync(list, `${second}\nend\n`);
    await assert.rejects(credentials.read(), /ca\.crt/);
    assert.deepEqual([...credentials.revokedIds], [second]);
  });

  it("find the revocation list next to the CA file, and do not start with a damaged or missing one", async () => {
    const id = "1".repeat(32);
    for (const name of ["node.crt", "node.key"]) write(name, "one");
    const [caFile, certificateFile, keyFile, list] = [
      "ca.crt",
      "node.crt",
      "node.key",
      "revoked.txt",
    ]
      .map((name) => join(directory, name)) as [string, string, string, string];
    const source = { caFile, certificateFile, keyFile };
    await assert.rejects(
      open("node", { ...source, revokedFile: list }).read(),
      RevocationListError,
    );
    writeFileSync(list, id);
    await assert.rejects(open("node", source).read(), RevocationListError);
    writeFileSync(list, `${id}\nend`);
    assert.deepEqual((await open("node", source).reloadOrCurrent()).revoked, [id]);
  });

  it("keep the CAs if their file ends in the middle of a certificate", async () => {
    for (const name of ["node.crt", "node.key"]) write(name, "one");
    const first = pem("CERTIFICATE", "authority");
    const both = first + pem("CERTIFICATE", "second");
    writeFileSync(join(directory, "ca.crt"), both);
    const credentials = open("node");
    await credentials.read();
    for (let length = first.length + 1; length < both.length - 1; length += 1) {
      writeFileSync(join(directory, "ca.crt"), both.slice(0, length));
      await assert.rejects(credentials.read(), InvalidRequestError);
    }
    assert.equal(credentials.current!.ca, both);
  });

  it("report which file is missing", async () => {
    await assert.rejects(open("node").read(), /node\.crt/);
    const part = { caFile: join(directory, "ca.crt") };
    await assert.rejects(open("node", part).read(), /no file was given for the certificate/);
    const texts = { ca: "a", certificate: "b", key: "c" };
    const lists = [{ ...texts, revoked: ["web"] }, { directory, revoked: ["1".repeat(32)] }];
    const wrong = [
      {},
      { directory: 1 },
      { ca: "", key: "" },
      "tls",
      ...lists,
    ] as unknown as TlsSource[];
    for (const source of wrong) {
      assert.throws(() => checkTlsSource(source), InvalidRequestError);
    }
  });
});
