/** `raft recover rejoin` is allowed and suggested only if other members can repair the node. */
import assert from "node:assert/strict";
import { cp, readdir, readFile, rm } from "node:fs/promises";
import { after, before, describe, it } from "node:test";
import { crc32 } from "../../../../src/base/crypto/checksum.ts";
import { FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { type Ran, runLine } from "../../run_line.ts";
import { configurationOf, DataWorld, putEntry } from "./data_world.ts";

const UNITS = [[putEntry("one", "first")], [putEntry("two", "second")]];
/** A byte offset inside the configuration entry of the log. */
const CONFIGURATION = 600;
const LAST_VALUE = "second";

const rejoin = (world: DataWorld, ...flags: string[]): Promise<Ran> =>
  runLine(["recover", "rejoin", "--data", world.path, ...flags]);

/** Corrupts the last value in the log. */
async function damage(world: DataWorld): Promise<void> {
  const at = (await readFile(world.segment())).indexOf(LAST_VALUE);
  assert.ok(at > 0, "the value is not in the log");
  await world.flip(world.segment(), at);
}

const lines = (text: string, word: string): string =>
  text.split("\n").filter((line) => line.trimStart().startsWith(`${word}:`)).join("\n");

/** Returns the names and contents of all files except lock files. */
async function filesIn(path: string): Promise<string> {
  const found: string[] = [];
  for (const entry of await readdir(path, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile() || entry.name.startsWith("lock")) continue;
    const bytes = await readFile(`${entry.parentPath}/${entry.name}`);
    found.push(`${entry.parentPath}/${entry.name} ${bytes.toString("base64")}`);
  }
  return found.toSorted((a, b) => a < b ? -1 : 1).join("\n");
}

/** Asserts that rejoin exits with `code` and changes no file. */
async function assertRefused(world: DataWorld, code: number, ...flags: string[]): Promise<string> {
  const files = await filesIn(world.path);
  const { exit, errors } = await rejoin(world, ...flags);
  assert.equal(exit, code, errors);
  assert.equal(await filesIn(world.path), files);
  return errors;
}

describe("raft recover rejoin", () => {
  const templates = new Map<number, DataWorld>();
  before(async () => {
    for (const count of [1, 2, 3]) templates.set(count, await DataWorld.create(UNITS, count));
  });
  after(async () => {
    for (const template of templates.values()) await template.dispose();
  });
  const fresh = (voters: number) => templates.get(voters)!.copy();

  it("refuses the only voter even with --force, and suggests alternatives", async () => {
    await using world = await fresh(1);
    await damage(world);
    for (const flags of [[], ["--force"]]) {
      const errors = await assertRefused(world, 10, ...flags);
      assert.match(errors, /is the only voter/);
      assert.match(lines(errors, "why"), /0 of 1 voter would be left, and 1 must agree/);
      const fix = errors.slice(errors.indexOf("fix:"));
      for (const way of [/raft snapshot restore/, /raft log repair/]) assert.match(fix, way);
      assert.doesNotMatch(fix, /--force/);
    }
    const verified = await runLine(["log", "verify", world.path]);
    assert.equal(verified.exit, 9);
    assert.doesNotMatch(verified.errors, /recover rejoin/);
    assert.match(verified.errors, /raft snapshot restore/);
  });

  it("requires --force if the other voters are not a majority", async () => {
    await using world = await fresh(2);
    await damage(world);
    const errors = await assertRefused(world, 10);
    assert.match(errors, /1 of 2 voters would be left, and 2 must agree/);
    assert.match(errors, /raft recover plan/);
    assert.match(errors, /--force/);
    assert.equal((await rejoin(world, "--force")).exit, 0);
  });

  it("requires --force if no membership configuration is readable", async () => {
    await using world = await fresh(3);
    await world.flip(world.segment(), CONFIGURATION);
    assert.match(await assertRefused(world, 10), /no readable membership configuration/);
    assert.equal((await rejoin(world, "--force")).exit, 0);
    const again = await rejoin(world);
    assert.deepEqual([again.exit, /nothing was changed/.test(again.output)], [0, true]);
  });

  it("refuses if the corruption is harmless, so that the node can still start with the directory", async () => {
    await using world = await fresh(3);
    await world.flip(`${world.path}/hard_state`, 1_000);
    const verified = await runLine(["log", "verify", world.path]);
    assert.equal(verified.exit, 9);
    assert.match(verified.errors, /fix: .*the node can start with this directory/);
    assert.doesNotMatch(verified.errors, /recover rejoin/);
    assert.match(await assertRefused(world, 10), /the directory is not damaged/);
  });

  it("keeps the replaced files as a readable data directory", async () => {
    await using world = await fresh(3);
    const instanceId = await instanceOf(world.path);
    assert.equal((await rejoin(world, "--force")).exit, 0);
    const aside = `${world.path}/replaced-${instanceId}`;
    assert.equal(await instanceOf(aside), instanceId);
    const plan = await runLine(["recover", "plan", aside, "-o", "json"]);
    assert.equal(plan.exit, 0, plan.errors);
    const { keep, survivors } = JSON.parse(plan.output);
    assert.deepEqual([keep, survivors[0].state, survivors[0].lastIndex], [1, "keep", 3]);
    assert.equal((await runLine(["log", "verify", aside])).exit, 0);
  });

  it("refuses a newer file format even if the directory is also damaged", async () => {
    await using world = await fresh(3);
    const snapshot = await world.writeSnapshot(2, [Uint8Array.of(1, 2, 3)]);
    await world.change(snapshot, (bytes) => {
      const view = new DataView(bytes.buffer);
      view.setUint32(8, 7, true);
      view.setUint32(28, crc32(bytes.subarray(0, 28)), true);
    });
    await damage(world);
    for (const flags of [[], ["--force"]]) {
      const errors = await assertRefused(world, 9, ...flags);
      assert.match(errors, /format version is 7, but this program supports only versions up to 1/);
      assert.match(lines(errors, "fix"), /use the newer raft version/);
    }
    const verified = await runLine(["log", "verify", world.path]);
    assert.match(verified.output, /uses a newer format/);
    assert.match(verified.errors, /use the newer raft version/);
    assert.doesNotMatch(verified.errors, /recover rejoin/);
  });

  it("does not treat a read error as damage", async () => {
    await using world = await fresh(3);
    const files = await filesIn(world.path);
    for (const [code, exit] of [["EACCES", 8], ["EIO", 9], ["EMFILE", 1]] as const) {
      const runtime = withoutReading(world.runtime, code);
      for (const flags of [[], ["--force"]]) {
        const words = ["recover", "rejoin", "--data", world.path, ...flags];
        const { exit: found, errors } = await runLine(words, { runtime });
        assert.equal(found, exit, errors);
        assert.match(errors, /cannot be read completely/);
        assert.match(errors, /try again; if the disk has failed/);
      }
      const verified = await runLine(["log", "verify", world.path], { runtime });
      assert.match(verified.errors, /try again; if the disk has failed/);
      assert.doesNotMatch(verified.errors, /recover rejoin/);
      assert.doesNotMatch(verified.output, /damage/);
    }
    assert.equal(await filesIn(world.path), files);
  });

  it("is not suggested for a damaged or missing identity, which it cannot repair", async () => {
    for (const harm of ["damaged", "missing"] as const) {
      await using world = await fresh(3);
      if (harm === "damaged") await world.flip(`${world.path}/identity`, 40);
      else await rm(`${world.path}/identity`);
      const verified = await runLine(["log", "verify", world.path]);
      assert.equal(verified.exit, 9);
      const errors = await assertRefused(world, 9);
      for (const text of [errors, verified.errors]) {
        assert.match(text, /raft member replace ID NEW_ID/);
        assert.match(text, /raft recover plan[^]*only if no other data directory is left/);
        assert.doesNotMatch(text, /recover rejoin --data/);
      }
    }
  });

  it("repairs a member whose entire log was overwritten with zeros", async () => {
    await using world = await fresh(3);
    await markInitialMember(world);
    await world.change(world.segment(), (bytes) => void bytes.fill(0, 512));
    const verified = await runLine(["log", "verify", world.path]);
    assert.equal(verified.exit, 9);
    assert.match(
      verified.output,
      /neither its log nor its snapshot contains a membership configuration/,
    );
    const { exit, output, errors } = await rejoin(world);
    assert.equal(exit, 0, errors);
    assert.match(output, /reused from the old files: nothing/);
  });

  it("discards a log that was copied from another data directory, a fault that `raft log verify` also reports", async () => {
    await using world = await fresh(3);
    await markInitialMember(world);
    await using other = await DataWorld.create(UNITS, 3);
    await cp(other.segment(), world.segment());
    const verified = await runLine(["log", "verify", world.path]);
    assert.equal(verified.exit, 9);
    for (const directory of [world, other]) {
      assert.ok(verified.output.includes(await instanceOf(directory.path)), verified.output);
    }
    const { exit, output, errors } = await rejoin(world);
    assert.equal(exit, 0, errors);
    assert.match(
      output,
      /reused from the old files: nothing; the configuration at index 1 in its log records another/,
    );
  });

  it("prints its suggestion in the `fix` section of the error, not in the `why` section", async () => {
    await using world = await fresh(3);
    const errors = await assertRefused(world, 10);
    assert.match(lines(errors, "fix"), /start the node without a repair/);
    assert.doesNotMatch(lines(errors, "why"), /start the node/);
  });
});

/** Marks the node as an initial member of its cluster. */
async function markInitialMember({ path, runtime }: DataWorld): Promise<void> {
  const directory = await openDataDirectory(runtime, { path, nodeId: 1 });
  const { identity } = directory;
  const members = configurationOf(identity.instanceId, 3).voters;
  await directory.saveIdentity({ ...identity, members });
  await directory.close();
}

/** Returns a runtime in which opening a segment fails with `code`. */
function withoutReading(runtime: Runtime, code: string): Runtime {
  const instead = <Whole extends object>(whole: Whole, changed: Partial<Whole>): Whole =>
    new Proxy(whole, {
      get(target, name) {
        if (name in changed) return changed[name as keyof Whole];
        const value: unknown = Reflect.get(target, name);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
  const { files } = runtime;
  const open: typeof files.open = (path, mode) =>
    path.endsWith(".segment")
      ? Promise.reject(new FileError(code, path, `Cannot open "${path}": ${code}`))
      : files.open(path, mode);
  return instead(runtime, { files: instead(files, { open }) });
}

async function instanceOf(path: string): Promise<string> {
  const { output } = await runLine(["log", "info", path, "--field", "instanceId"]);
  return output.trim();
}
