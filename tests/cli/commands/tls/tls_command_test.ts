import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseCertificates } from "../../../../src/server/x509/certificate.ts";
import { checkCertificate } from "../../../../src/cli/commands/tls/check_certificate.ts";
import { systemMachine } from "../../../../src/adapters/system_machine.ts";
import { SystemUserFiles } from "../../../../src/cli/host/system_user_files.ts";
import { TestAuthority } from "../../../e2e/kit/certificates.ts";
import { needsOpenSsl } from "../../../kit/tools.ts";
import { FakeHost } from "../../fake_host.ts";
import { type Ran, runLine } from "../../run_line.ts";
import { ForeignAuthority, foreignCertificates, openssl } from "./foreign_certificates.ts";

const skip = { skip: needsOpenSsl() };

/** A temporary folder in which `raft tls` commands run. */
class TlsDir {
  readonly folder = mkdtempSync(join(tmpdir(), "raft-tls-"));

  path(...names: readonly string[]): string {
    return join(this.folder, ...names);
  }

  read(...names: readonly string[]): string {
    return readFileSync(this.path(...names), "utf8");
  }

  /** Runs `raft tls …`. An `@` in `words` expands to the path of the folder. */
  run(words: string, input = ""): Promise<Ran> {
    const host = Object.assign(new FakeHost(), {
      files: new SystemUserFiles(),
      resources: systemMachine,
    });
    host.standardInput.bytes = new TextEncoder().encode(input);
    return runLine(["tls", ...words.replaceAll("@", `${this.folder}/`).split(" ")], { host });
  }

  /** Runs a command that must succeed. */
  async make(words: string): Promise<Ran> {
    const ran = await this.run(words);
    assert.equal(ran.exit, 0, ran.errors);
    return ran;
  }

  /** Runs `raft tls check` and returns its exit code, warnings and problems. */
  async check(words: string): Promise<{ exit: number; problems: string }> {
    const { exit, output } = await this.run(`check ${words} -o json`);
    const { checks } = JSON.parse(output) as { checks: { status: string; message: string }[] };
    const problems = checks.filter(({ status }) => status !== "ok").map(({ message }) => message);
    return { exit, problems: problems.join("; ") };
  }
}

/** Defines a test with its own folder, which has a CA in `tls`. */
function itWithCa(name: string, body: (dir: TlsDir) => Promise<void>, options = {}): void {
  it(name, options, async () => {
    const dir = new TlsDir();
    try {
      await dir.make("ca --cluster prod --out @tls");
      await body(dir);
    } finally {
      rmSync(dir.folder, { recursive: true });
    }
  });
}

describe("raft tls", () => {
  itWithCa("requires --role, except to renew a certificate that has one", async (dir) => {
    await (await TestAuthority.create()).client(dir.path("tls", "old"), "old", { units: [] });
    const before = readdirSync(dir.folder, { recursive: true });
    for (const words of ["client plain", "client reader", "token plain", "client old --renew"]) {
      const { exit, output, errors } = await dir.run(`${words} --ca @tls`);
      assert.deepEqual([exit, output], [2, ""], words);
      assert.match(errors, /--role/, words);
    }
    assert.deepEqual(readdirSync(dir.folder, { recursive: true }), before);
    await dir.make("client web --role reader --ca @tls");
    const renewed = await dir.make("client web --renew --ca @tls -o json");
    assert.equal(JSON.parse(renewed.output).role, "reader");
  });

  itWithCa("issues certificates that pass strict openssl verification", async (dir) => {
    await dir.make("issue 1 --san 10.0.0.1,db1.example:7238,[::2] --ca @tls");
    await dir.make("client alice --role writer --ca @tls");
    const files = [dir.path("tls/node-1/node.crt"), dir.path("tls/alice/client.crt")];
    const authority = ["-CAfile", dir.path("tls/ca.crt")];
    openssl("verify", "-x509_strict", ...authority, ...files);
    openssl("verify", "-x509_strict", ...authority, "-purpose", "sslserver", files[0]!);
    const [node, client] = files.map((file) =>
      openssl("x509", "-in", file, "-noout", "-subject", "-ext", "subjectAltName")
    );
    assert.match(node!, /O = prod, CN = node-1/);
    assert.match(node!, /IP Address:10\.0\.0\.1, DNS:db1\.example, IP Address:0:0:0:0:0:0:0:2/);
    assert.match(client!, /O = prod, OU = writer, CN = alice/);
  }, skip);

  itWithCa("makes keys readable only by the owner and overwrites no file", async (dir) => {
    await dir.make("issue 1 --ca @tls");
    const files = ["tls/ca.crt", "tls/ca.key", "tls/node-1/node.crt", "tls/node-1/node.key"];
    const before = files.map((file) => dir.read(file));
    for (
      const line of ["ca --out @tls", "issue 1 --ca @tls", "issue 1 --ca @tls --out @tls/node-1"]
    ) {
      assert.equal((await dir.run(line)).exit, 10, line);
    }
    assert.deepEqual(files.map((file) => dir.read(file)), before);
    for (const file of files.filter((name) => name.endsWith(".key"))) {
      assert.equal(statSync(dir.path(file)).mode & 0o777, 0o600, file);
    }
  });

  itWithCa("renews with the same names, role and key", async (dir) => {
    await dir.make("issue 1 --san 10.0.0.1 --ca @tls --valid 2d");
    await dir.make("client alice --role reader --ca @tls");
    const key = dir.read("tls/node-1/node.key");
    const node = JSON.parse((await dir.make("issue 1 --renew --ca @tls -o json")).output);
    assert.deepEqual(node.files, ["node.crt"]);
    assert.deepEqual(node.hosts, ["10.0.0.1", "localhost", "127.0.0.1", "::1"]);
    assert.ok(Date.parse(node.expires) > Date.now() + 300 * 86_400_000);
    const client = JSON.parse((await dir.make("client alice --renew --ca @tls -o json")).output);
    assert.equal(client.role, "reader");
    assert.equal(dir.read("tls/node-1/node.key"), key);
    await dir.make("issue 1 --renew --new-key --ca @tls");
    assert.notEqual(dir.read("tls/node-1/node.key"), key);
    await dir.make("ca --renew --out @tls");
    assert.deepEqual(await dir.check("@tls/node-1"), { exit: 0, problems: "" });
  });

  itWithCa("keeps trusting the old CA after renewal with a new one", async (dir) => {
    await dir.make("issue 1 --ca @tls");
    await dir.make("ca --cluster prod --out @new");
    await dir.make("issue 1 --renew --ca @new --out @tls/node-1");
    const trusted = dir.read("tls/node-1/ca.crt");
    assert.equal(trusted, dir.read("new/ca.crt") + dir.read("tls/ca.crt"));
    assert.deepEqual(await dir.check("@tls/node-1"), { exit: 0, problems: "" });
  });

  itWithCa("rejects invalid arguments and suggests a fix", async (dir) => {
    const refused: readonly (readonly [string, number, RegExp])[] = [
      ["client node-2 --role reader --ca @tls", 2, /raft tls issue 2/],
      ["client operator --role reader --ca @tls", 2, /another name/],
      ["client a/b --role reader --ca @tls", 2, /--out DIR/],
      ["client alice --role admin --ca @tls", 2, /reader, writer, operator/],
      ["issue 1 --san 0.0.0.0 --ca @tls", 2, /wildcard address/],
      ["issue 1 --san 10.0.0 --ca @tls", 2, /not an IPv4 address/],
      ["issue 1 --san 10.0.0.256 --ca @tls", 2, /not an IPv4 address/],
      ["issue 1 --ca @elsewhere", 3, /raft tls ca/],
      ["issue 1 --renew --ca @tls", 3, /Cannot renew.*does not exist/],
    ];
    for (const [line, exit, message] of refused) {
      const ran = await dir.run(line);
      assert.equal(ran.exit, exit, line);
      assert.match(ran.errors, message);
    }
  });
});

describe("raft tls revoke", () => {
  const idsIn = (text: string): string[] => text.match(/^(?:key:)?[\da-f]{32,}/gm) ?? [];
  const tokenWith = (claims: object): string =>
    [{ alg: "ES256" }, claims, "signature"]
      .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");

  itWithCa(
    "adds a certificate to every revocation list, and renewing it creates a new key",
    async (dir) => {
      await dir.make("issue 1 --ca @tls");
      const { id } = JSON.parse(
        (await dir.make("client web --role writer --ca @tls -o json")).output,
      );
      for (const what of ["@tls/web/client.crt", "@tls/web", "web", id]) {
        assert.equal(
          JSON.parse((await dir.make(`revoke ${what} --ca @tls -o json`)).output).id,
          id,
        );
      }
      await dir.make("issue 2 --ca @tls");
      for (const folder of ["tls", "tls/node-1", "tls/node-2"]) {
        assert.deepEqual(idsIn(dir.read(folder, "revoked.txt")), [id]);
      }
      assert.equal((await dir.check("@tls/web")).exit, 8);
      // The new CA has no list, so only the list in the client's directory shows the revocation.
      await dir.make("ca --cluster prod --out @new");
      const key = dir.read("tls/web/client.key");
      await dir.make("client web --renew --ca @new --out @tls/web");
      assert.notEqual(dir.read("tls/web/client.key"), key);
      assert.deepEqual(await dir.check("@tls/web"), { exit: 0, problems: "" });
    },
  );

  itWithCa(
    "records all tokens that concurrent commands revoke, and never prints a token",
    async (dir) => {
      const ids = ["1", "2", "3", "4"].map((digit) => digit.repeat(32));
      const tokens = ids.map((jti) => tokenWith({ sub: "ci", jti }));
      writeFileSync(dir.path("token"), `Bearer ${tokens[0]}\r\n`);
      const runs = await Promise.all([
        ...["@token", "-", tokens[2], ids[3]].map((what) =>
          dir.run(`revoke ${what} --ca @tls`, tokens[1])
        ),
        dir.run(`revoke ${tokenWith({ sub: "ci" })} --ca @tls`),
        dir.run(`revoke ${tokens[0]!.slice(0, 40)} --ca @tls`),
      ]);
      assert.deepEqual(runs.map(({ exit }) => exit), [0, 0, 0, 0, 9, 3]);
      const list = dir.read("tls/revoked.txt");
      assert.deepEqual(new Set(idsIn(list)), new Set(ids));
      for (const { output, errors } of runs) assert.doesNotMatch(output + errors + list, /eyJ/);
    },
  );

  itWithCa("changes nothing for a CA, a key, an unknown name or a damaged list", async (dir) => {
    await dir.make("client web --role writer --ca @tls");
    const exitOf = async (what: string) => (await dir.run(`revoke ${what} --ca @tls`)).exit;
    const wrong = ["@tls/ca.crt", "@tls/web/client.key", "wbe", "ab".repeat(32)];
    assert.deepEqual(await Promise.all(wrong.map(exitOf)), [10, 9, 3, 3]);
    writeFileSync(dir.path("tls/web/revoked.txt"), "1".repeat(32));
    assert.notEqual(await exitOf("web"), 0);
    assert.throws(() => dir.read("tls/revoked.txt"), { code: "ENOENT" });
  });
});

describe("raft tls check", () => {
  itWithCa("accepts certificates from third-party issuers", async (dir) => {
    for (const { maker, root, certificate, key } of foreignCertificates(dir.folder, [1, 2, 3])) {
      const folder = dir.path(maker);
      mkdirSync(folder.replaceAll(" ", "-"));
      const write = (name: string, text: string): void =>
        writeFileSync(join(folder.replaceAll(" ", "-"), name), text, { mode: 0o600 });
      write("ca.crt", root);
      write("tls.crt", certificate);
      write("tls.key", key);
      const found = await dir.check(`@${maker.replaceAll(" ", "-")}`);
      assert.deepEqual(found, { exit: 0, problems: "" }, maker);
    }
  }, skip);

  itWithCa("detects certificates that a peer would reject", async (dir) => {
    const authority = ForeignAuthority.create(dir.path("own"), "root");
    const between = authority.intermediate("between");
    const usual = "subjectAltName = DNS:localhost\n";
    const subject = "/CN=node-1";
    const cases: readonly (readonly [string, { certificate: string; key: string }, RegExp])[] = [
      [
        "clients",
        authority.issue({ subject, extensions: `${usual}extendedKeyUsage=clientAuth` }),
        /for clients only/,
      ],
      [
        "servers",
        authority.issue({ subject, extensions: `${usual}extendedKeyUsage=serverAuth` }),
        /for servers only/,
      ],
      [
        "no host",
        authority.issue({ subject, extensions: "keyUsage=digitalSignature" }),
        /has no host name/,
      ],
      [
        "no signature",
        authority.issue({ subject, extensions: `${usual}keyUsage=keyEncipherment` }),
        /not allowed to sign/,
      ],
      ["short key", authority.issue({ subject, key: "short" }), /too short: RSA with 1024 bits/],
      ["expired", authority.issue({ subject, days: 0 }), /expired/],
      [
        "stranger",
        ForeignAuthority.create(dir.path("other"), "stranger").issue({ subject }),
        /"CN=stranger", which issued .* is missing/,
      ],
      [
        "same name",
        ForeignAuthority.create(dir.path("third"), "root").issue({ subject }),
        /different key .* "CN=root"/,
      ],
      [
        "no chain",
        { ...between.issue({ subject }), certificate: dir.read("own/leaf-ec.crt") },
        /"CN=between", which issued .* is missing/,
      ],
    ];
    mkdirSync(dir.path("node"));
    writeFileSync(dir.path("node/ca.crt"), authority.certificate);
    for (const [name, { certificate, key }, message] of cases) {
      writeFileSync(dir.path("node/node.crt"), certificate);
      writeFileSync(dir.path("node/node.key"), key, { mode: 0o600 });
      const { exit, problems } = await dir.check("@node");
      assert.match(problems, message, name);
      assert.equal(exit, 8, name);
    }
  }, skip);

  itWithCa("trusts an intermediate CA, but not its root or siblings", async (dir) => {
    const root = await TestAuthority.create({ name: "root" });
    const servers = await root.intermediate(300, { name: "servers" });
    const check = async (signer: TestAuthority, more = "") => {
      const directory = await signer.node(dir.path("node"), 1);
      writeFileSync(join(directory, "ca.crt"), servers.ca);
      writeFileSync(join(directory, "node.crt"), `\n${more}`, { flag: "a" });
      return await dir.check("@node");
    };
    assert.equal((await check(servers)).exit, 0);
    assert.equal((await check(servers, root.ca)).exit, 0);
    for (const other of [root, await root.intermediate(300, { name: "servers" })]) {
      assert.equal((await check(other, root.ca)).exit, 8);
    }
  });

  itWithCa("prints the local time if a certificate is expired or not yet valid", async (dir) => {
    const authority = await TestAuthority.create();
    for (const [fromDays, toDays] of [[1, 9], [-9, -1]] as const) {
      await authority.node(dir.path("node"), 1, { fromDays, toDays });
      const { exit, output } = await dir.run("check @node");
      assert.equal(exit, 8);
      assert.match(output, /clock of this machine may be wrong: it shows/);
    }
  });

  itWithCa("detects an address that the certificate does not cover", async (dir) => {
    await dir.make("issue 1 --san db1.example,*.db.example --ca @tls");
    const shown = parseCertificates(dir.read("tls/node-1/node.crt"));
    const check = async (address: string): Promise<string> => {
      const options = { name: "node", nowMs: Date.now(), address };
      return (await checkCertificate(shown, null, options)).map(({ status }) => status).join();
    };
    assert.equal(await check("db1.example:7238"), "ok");
    assert.equal(await check("two.db.example:7238"), "ok");
    assert.equal(await check("db2.example:7238"), "ok,problem");
  });

  itWithCa(
    "detects files that are missing, world-readable or mixed up",
    async (dir) => {
      await dir.make("issue 1 --ca @tls");
      await dir.make("issue 2 --ca @tls");
      copyFileSync(dir.path("tls/node-2/node.key"), dir.path("tls/node-1/node.key"));
      assert.match((await dir.check("@tls/node-1")).problems, /does not match node\.crt/);
      copyFileSync(dir.path("tls/node-2/node.key"), dir.path("tls/node-2/node.crt"));
      assert.match((await dir.check("@tls/node-2")).problems, /it is a private key/);
      rmSync(dir.path("tls/node-2/node.crt"));
      assert.equal((await dir.check("@tls/node-2")).exit, 3);
      writeFileSync(dir.path("open.key"), dir.read("tls/ca.key"), { mode: 0o644 });
      assert.match((await dir.check("@open.key")).problems, /other users can read/);
    },
  );
});

describe("raft tls host", () => {
  itWithCa("issues a certificate without a node id, even for a host named node-1", async (dir) => {
    await dir.make("host node-1,10.0.0.1 --ca @tls --valid 1h");
    const { output } = await dir.run("check @tls/host-node-1");
    assert.match(output, /any node of "prod" for node-1, 10\.0\.0\.1, localhost/);
    const renewed = JSON.parse((await dir.make("host node-1 --renew --ca @tls -o json")).output);
    assert.deepEqual(renewed.hosts.slice(0, 2), ["node-1", "10.0.0.1"]);
    assert.deepEqual([renewed.name, renewed.files], ["host-node-1", ["node.crt"]]);
    const shown = parseCertificates(dir.read("tls", "host-node-1", "node.crt"));
    const nowMs = shown[0]!.expiresAtMs;
    const [expired] = await checkCertificate(shown, null, { name: "node.crt", nowMs });
    assert.match(expired!.fix[0]!, /raft tls host node-1 --renew/);
  });
});
