import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { catalogue } from "../../../src/cli/catalogue.ts";
import { helpPage } from "../../../src/cli/line/help.ts";
import { createStyle } from "../../../src/cli/format/style.ts";
import { needsTool } from "../../kit/tools.ts";
import { runLine } from "../run_line.ts";

const style = createStyle(false);

describe("help", () => {
  it("renders every page without a missing value", async () => {
    const topics = [
      [],
      ["flags"],
      ["exit-codes"],
      ["restart"],
      ["wait"],
      ...catalogue.map(({ name }) => [name]),
    ];
    for (const topic of topics) {
      const page = await helpPage(topic, { catalogue, style });
      assert.equal(page.includes("undefined"), false, topic.join(" "));
    }
  });

  it("lists every command under a heading", async () => {
    const page = await helpPage(["all"], { catalogue, style });
    for (const { name } of catalogue) assert.ok(page.includes(`  ${name} `), name);
    assert.match(page, /^GETTING STARTED$/m);
  });

  it("shows the defaults and environment variables of flags", async () => {
    const page = await helpPage(["flags"], { catalogue, style });
    assert.match(
      page,
      /-t, --timeout DUR +Timeout for the whole command \(default: 5s; RAFT_TIMEOUT\)/,
    );
  });

  it("shows backups, TLS, access rules and SQL in the overview", async () => {
    const page = await helpPage([], { catalogue, style });
    for (const name of ["backup", "tls", "access", "sql"]) {
      assert.ok(page.includes(`\n  ${name} `), name);
    }
    assert.doesNotMatch(page, /^ {2}(incr|snapshot) /m);
  });

  it("begins the help of raft start with ten common flags, which the full list repeats", async () => {
    const lines = (await helpPage(["start"], { catalogue, style })).split("\n");
    const labels = (part: string[]): string[] =>
      part.flatMap((line) => /^ {2}(--.+?) {2}/.exec(line)?.[1] ?? []);
    const common = labels(lines.slice(0, 20));
    assert.equal(common.length, 10);
    for (const label of common) assert.ok(labels(lines.slice(20)).includes(label), label);
  });

  it("omits hidden flags", async () => {
    const page = await helpPage(["start"], { catalogue, style });
    assert.equal(page.includes("stop-with-input"), false);
  });

  it("prints the same page for help COMMAND and COMMAND --help", async () => {
    const byCommand = (await runLine("help put")).output;
    assert.equal((await runLine("put --help")).output, byCommand);
    assert.match(byCommand, /usage: raft put KEY \[VALUE\] \[FLAG…\]/);
  });

  it("suggests the closest topic for an unknown one", async () => {
    const { exit, errors } = await runLine("help exit-code");
    assert.equal(exit, 2);
    assert.match(errors, /did you mean raft help exit-codes/);
  });
});

describe("completion", () => {
  it("has every command and flag, for each shell", async () => {
    for (const shell of ["bash", "zsh", "fish"]) {
      const { output } = await runLine(["completion", shell]);
      for (const { name } of catalogue) assert.ok(output.includes(name.split(" ")[0]!), name);
      assert.ok(output.includes("if-absent") && output.includes("consistency"), shell);
      assert.equal(output.includes("undefined"), false);
    }
  });

  it("completes in bash", { skip: needsTool("bash") }, async () => {
    const { output } = await runLine("completion bash");
    const complete = (line: string, setup = ""): string[] => {
      const words = line.split(" ");
      const script = `${setup}
${output}
COMP_WORDS=(${words.map((word) => `"${word}"`).join(" ")}); COMP_CWORD=${words.length - 1}
_raft raft "${words.at(-1)}" "${words.at(-2)}"; printf '%s\\n' "\${COMPREPLY[@]}"`;
      const bash = spawnSync("bash", ["-c", script], { encoding: "utf8" });
      assert.equal(bash.stderr, "");
      return bash.stdout.split("\n").filter((word) => word !== "");
    };
    assert.deepEqual(complete("raft sta"), ["start", "status"]);
    assert.deepEqual(complete("raft wait l"), ["leader"]);
    assert.deepEqual(complete("raft help ex"), ["export", "exit-codes"]);
    assert.deepEqual(complete("raft help wait l"), ["leader"]);
    assert.deepEqual(complete("raft put k v --if-a"), ["--if-absent"]);
    assert.deepEqual(complete("raft get k -o j"), ["json"]);
    assert.deepEqual(complete("raft bench p"), ["put"]);
    // Files complete as arguments and as flag values, but not in place of a key.
    assert.deepEqual(complete("raft import package.j"), ["package.json"]);
    assert.deepEqual(complete("raft start --data sr", "compopt() { :; }"), ["src"]);
    assert.deepEqual(complete("raft put k --file package.j"), ["package.json"]);
    assert.deepEqual(complete("raft get package.j"), []);
    // After --, files complete as the program to run.
    assert.deepEqual(complete("raft lock s"), ["show"]);
    assert.deepEqual(complete("raft lock x -- package.j"), ["package.json"]);
    // macOS has bash 3.2, which lacks these builtins and cannot print into an array element.
    const oldBash = "enable -n mapfile readarray compopt 2> /dev/null";
    assert.deepEqual(complete("raft start --data sr", oldBash), ["src/"]);
    assert.doesNotMatch(output, /printf -v \S*\[/);
  });

  it("completes values and describes flags in zsh", { skip: needsTool("zsh") }, async () => {
    const { output } = await runLine("completion zsh");
    const complete = (word: string): string => {
      // Stubs for the completion system of an interactive zsh.
      const script = `compdef() {}; compset() {}; _files() { print files }
compadd() { shift; print -- $@ }; _describe() { print -l -- \${(P)4} }
${output}
words=(raft start "${word}"); CURRENT=3; _raft`;
      return spawnSync("zsh", ["-f", "-c", script], { encoding: "utf8" }).stdout.trim();
    };
    assert.equal(complete("--data=sr"), "files");
    assert.equal(complete("--output="), "text json table");
    assert.equal(complete("--id="), "");
    const flags = complete("--").split("\n");
    assert.ok(flags.includes("--data:Data directory") && flags.includes("--help:Show help"));
    assert.equal(flags.filter((flag) => flag.startsWith("--cluster:")).length, 1);
  });
});
