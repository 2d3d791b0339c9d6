/** Runs `install.sh` against a local server, with each available shell and download tool. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { text } from "node:stream/consumers";
import { after, before, beforeEach, describe, it } from "node:test";
import { findTool, needsTool } from "../kit/tools.ts";
import { mountSkip, SmallDisk } from "./kit/small_disk.ts";

const script = join(import.meta.dirname!, "../../scripts/release/install.sh");
const target = `linux-${process.arch}`;

/** The script needs only one of these tools. */
const fetchSkip = needsTool("curl") && needsTool("wget");

describe("install.sh", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-install-"));
  const released = join(folder, "released");
  const to = join(folder, "a place/bin");
  const raft = join(to, "raft");

  /** Handlers that override the response for a release file. */
  let overrides: Record<string, (response: ServerResponse) => void> = {};
  const server = createServer(({ url = "" }, response) => {
    const name = url.slice(1);
    const path = join(released, name);
    if (overrides[name] !== undefined) overrides[name](response);
    else if (existsSync(path)) response.end(readFileSync(path));
    else response.writeHead(404).end();
  });
  let from = "";

  /** Adds a fake `raft` that prints its version to the release. Returns the archive name. */
  function release(version: string, body = `echo raft ${version}`): string {
    const name = `raft-${version}-${target}`;
    mkdirSync(join(folder, name));
    writeFileSync(join(folder, name, "raft"), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
    const archive = join(released, `${name}.tar.gz`);
    assert.equal(spawnSync("tar", ["-czf", archive, "-C", folder, name]).status, 0);
    rmSync(join(folder, name), { recursive: true });
    const sum = createHash("sha256").update(readFileSync(archive)).digest("hex");
    writeFileSync(join(released, "SHA256SUMS"), `${sum}  ${name}.tar.gz\n`, { flag: "a" });
    return `${name}.tar.gz`;
  }

  type Run = { readonly shell?: readonly string[]; readonly env?: NodeJS.ProcessEnv };

  function start(args: readonly string[], { shell = ["sh"], env }: Run = {}): ChildProcess {
    const [program = "", ...before] = shell;
    return spawn(program, [...before, script, ...args], {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env },
      // Use a separate process group, so that a test can signal all of it like Ctrl-C.
      detached: true,
    });
  }

  async function install(args: readonly string[] = [], run: Run = {}) {
    const child = start(["--from", from, "--to", to, ...args], run);
    const [output, errors, [code]] = await Promise.all([
      text(child.stdout!),
      text(child.stderr!),
      once(child, "close"),
    ]);
    return { code, output, errors };
  }

  /** Asserts that the destination contains only the old, unchanged binary. */
  function assertOldStays(): void {
    assert.equal(spawnSync(raft, { encoding: "utf8" }).stdout, "old\n");
    assert.deepEqual(readdirSync(to), ["raft"]);
  }

  async function assertRefused(pattern: RegExp, args: readonly string[] = []): Promise<void> {
    const { code, errors } = await install(args);
    assert.match(errors, pattern);
    assert.match(errors, /^ {2}fix: {2}\S/m);
    assert.notEqual(code, 0);
    assertOldStays();
  }

  before(async () => {
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    from = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  after(() => {
    server.close();
    server.closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  beforeEach(() => {
    overrides = {};
    for (const path of [released, to]) {
      rmSync(path, { recursive: true, force: true });
      mkdirSync(path, { recursive: true });
    }
    writeFileSync(raft, "#!/bin/sh\necho old\n", { mode: 0o755 });
  });

  it("passes shellcheck", { skip: needsTool("shellcheck") }, () => {
    const { stdout, status } = spawnSync("shellcheck", [script], { encoding: "utf8" });
    assert.equal(status, 0, stdout);
  });

  for (const shell of [["dash"], ["bash"], ["zsh"], ["busybox", "sh"]]) {
    const skip = needsTool(shell[0]!) || fetchSkip;
    it(`installs and upgrades with ${shell.join(" ")}`, { skip }, async () => {
      release("1.0.0");
      rmSync(to, { recursive: true });
      const first = await install([], { shell });
      assert.equal(first.errors, "");
      const pattern = `^Installed raft 1.0.0 at ${raft}\nnext:\n  export PATH="${to}:`;
      assert.match(first.output, new RegExp(pattern));
      assert.match((await install([], { shell })).output, /^raft 1\.0\.0 is already .*\nnext:/);
      release("1.1.0");
      const second = await install(["--version", "v1.1.0"], { shell });
      assert.match(
        second.output,
        /^Installed raft 1\.1\.0 at .*\. Running nodes still use the old/,
      );
      assert.deepEqual(readdirSync(to), ["raft"]);
    });
  }

  it("installs with wget or from a folder", { skip: needsTool("wget") }, async () => {
    release("1.0.0");
    const tools = join(folder, "tools");
    mkdirSync(tools);
    const names = "cat chmod cmp cp dirname grep gzip id mkdir mv rm sh sha256sum tar uname wget";
    for (const name of names.split(" ")) {
      symlinkSync(findTool(name)!, join(tools, name));
    }
    assert.match((await install([], { env: { PATH: tools } })).output, /^Installed raft 1\.0\.0/);
    rmSync(join(tools, "wget"));
    assert.match((await install([], { env: { PATH: tools } })).errors, /Neither curl nor wget/);
    const copied = await install(["--from", released], { env: { PATH: tools } });
    assert.match(copied.output, /^raft 1\.0\.0 is already installed/);
  });

  it("needs nothing but busybox", { skip: needsTool("busybox") }, async () => {
    release("1.0.0");
    const tools = join(folder, "busybox");
    mkdirSync(tools);
    spawnSync("busybox", ["--install", "-s", tools]);
    const { output, errors } = await install([], {
      shell: [join(tools, "sh")],
      env: { PATH: tools },
    });
    assert.match(output, /^Installed raft 1\.0\.0/, errors);
  });

  it("keeps the old binary if the download is truncated, corrupt, missing or cannot run", {
    skip: fetchSkip,
  }, async () => {
    await assertRefused(/Cannot fetch .*SHA256SUMS/);
    const archive = release("1.0.0");
    const bytes = readFileSync(join(released, archive));
    overrides[archive] = (response) => {
      response.writeHead(200, { "content-length": bytes.length });
      response.write(bytes.subarray(0, 100), () => response.destroy());
    };
    await assertRefused(/Cannot fetch .*\.tar\.gz/);
    overrides[archive] = (response) => response.end(bytes.subarray(0, 100));
    await assertRefused(/Checksum mismatch .* SHA-256 is \w{64}, expected \w{64}/);
    overrides[archive] = (response) => response.writeHead(404).end();
    await assertRefused(/Cannot fetch .*\.tar\.gz/);
    overrides = { SHA256SUMS: (response) => response.end("<html>Log in</html>\n") };
    await assertRefused(new RegExp(`no raft for ${target} at http`));
    overrides = {};
    await assertRefused(/no raft 2\.0\.0 for/, ["--version", "2.0.0"]);
    release("3.0.0", "echo Illegal instruction; exit 132");
    await assertRefused(/several releases/);
    await assertRefused(/does not run .*: Illegal instruction/, ["--version", "3.0.0"]);
    release("4.0.0", "kill -ILL $$");
    await assertRefused(/does not run .*: exit 132\n {2}fix: .*SSE4/, ["--version", "4.0.0"]);
  });

  it("keeps the old binary if it is interrupted", { skip: fetchSkip }, async () => {
    const archive = release("1.0.0");
    const asked = new Promise<void>((resolve) => overrides[archive] = () => resolve());
    const child = start(["--from", from, "--to", to]);
    await asked;
    process.kill(-child.pid!, "SIGINT");
    await once(child, "close");
    assertOldStays();
  });

  it("reports a full disk", { skip: fetchSkip || mountSkip }, async () => {
    release("1.0.0", `echo raft${"\n".repeat(9 * 2 ** 20)}`);
    const path = join(folder, "disk");
    const disk = SmallDisk.mount(path, { mebibytes: 8 });
    try {
      const { code, errors } = await install(["--to", path]);
      assert.match(errors, /Cannot unpack .*\n {2}fix: .* 200 MiB/);
      assert.equal(code, 1);
      assert.deepEqual(readdirSync(path), ["lost+found"]);
    } finally {
      disk.unmount();
    }
  });

  it(
    "reports an unwritable destination and invalid arguments",
    { skip: fetchSkip },
    async () => {
      release("1.0.0");
      // Not even root can create files in /proc.
      await assertRefused(/Cannot write to \/proc/, ["--to", "/proc"]);
      await assertRefused(/Cannot create /, ["--to", join(raft, "below")]);
      await assertRefused(/Unknown argument --form/, ["--form", "x"]);
      await assertRefused(/--to needs a value/, ["--to", ""]);
      mkdirSync(join(folder, "taken/raft"), { recursive: true });
      await assertRefused(/raft is a directory/, ["--to", join(folder, "taken")]);
      // For a user other than root, the default destination is under HOME.
      writeFileSync(join(folder, "id"), "#!/bin/sh\necho 1000\n", { mode: 0o755 });
      const env = { PATH: `${folder}:${process.env.PATH}`, HOME: "" };
      const homeless = start(["--from", from], { env });
      assert.match(await text(homeless.stderr!), /HOME is not set\n {2}fix: {2}pass --to/);
    },
  );
});
