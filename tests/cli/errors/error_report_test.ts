import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../src/base/assert.ts";
import {
  errorDocument,
  formatErrorText,
  toErrorReport,
} from "../../../src/cli/errors/error_report.ts";
import { CommandFailure } from "../../../src/cli/errors/exit_codes.ts";
import { createStyle } from "../../../src/cli/format/style.ts";
import type { ProbeFailureCode } from "../../../src/client/pending/probe_failure.ts";
import { RequestReport } from "../../../src/client/pending/request_report.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import {
  AnswerForgottenError,
  BadDataError,
  ChangeInProgressError,
  DeniedError,
  InvalidRequestError,
  LeadershipLostError,
  NoQuorumError,
  NotFoundError,
  NotLeaderError,
  OverloadedError,
  RefusedError,
  RequestExpiredError,
  RevisionCompactedError,
  StaleReadError,
  StorageError,
  TooLargeError,
  UnknownOutcomeError,
  UnreachableError,
} from "../../../src/base/errors.ts";
import type { ReasonCode } from "../../../src/base/reason_codes.ts";
import { FileError, LockedError, NetworkError } from "../../../src/base/runtime/runtime.ts";
import { NoSpaceError } from "../../../src/core/storage/storage_errors.ts";

const report = new RequestReport({
  observations: [
    { address: "a:1", id: 1, voter: true, reached: true, text: "follower, term 42" },
    { address: "b:2", id: 2, voter: true, reached: false, text: "connection refused" },
    { address: "c:3", id: 3, voter: true, reached: false, text: "connection refused" },
  ],
  commandId: new Uint8Array(16).fill(0xab),
  attempts: 1,
  elapsedMs: 5000,
});

describe("toErrorReport", () => {
  it("counts voters that wait for a leader to admit them separately, unless all voters wait", () => {
    const fields = { commandId: null, attempts: 1, elapsedMs: 5000 };
    const [first, ...others] = report.observations;
    const waiting = others.map((other) => ({ ...other, reached: true, waits: true }));
    const some = new RequestReport({ ...fields, observations: [first!, ...waiting] });
    assert.equal(
      some.why[0],
      "2 of 3 voters are needed, 1 responded within 5s, and 2 cannot vote until a leader admits them",
    );
    const all = [{ ...first!, waits: true }, ...waiting];
    const forming = new RequestReport({ ...fields, observations: all });
    assert.equal(forming.why[0], "2 of 3 voters are needed, 3 responded within 5s");
    const notes = ["The cluster has not formed yet: waiting for node 3"];
    const lacking = waiting.map((other) => ({ ...other, notes }));
    const started = new RequestReport({
      ...fields,
      observations: [report.observations[1]!, ...lacking],
    });
    assert.equal(started.why[0], notes[0]);
  });

  it("reports a slow leader as a timeout, not as a missing leader", () => {
    const fields = { commandId: null, attempts: 1, elapsedMs: 5000 };
    const leader = { ...report.observations[0]!, isLeader: true, text: "leader, term 42" };
    const cause = new RequestReport({ ...fields, observations: [leader] });
    const read = toErrorReport(new NoQuorumError("x", { cause }));
    assert.deepEqual([read.exit, read.message], [6, "the leader did not respond in time"]);
    assert.match(read.fix[0]!, /--timeout 1m/);
    const write = toErrorReport(new NoQuorumError("x", { cause }), { isWrite: true });
    assert.match(write.message, /^the leader did not respond in time: your write was not applied$/);
    const down = new RequestReport({ ...fields, observations: [leader, report.observations[1]!] });
    assert.match(toErrorReport(new NoQuorumError("x", { cause: down })).message, /^no leader/);
    const applying = toErrorReport(new NoQuorumError("entry 9 was not applied here"));
    assert.equal(applying.message, "the cluster did not respond in time");
    assert.deepEqual(applying.why, ["entry 9 was not applied here"]);
  });

  it("suggests checking connectivity if a quorum responds but has no leader", () => {
    const fields = { commandId: null, attempts: 1, elapsedMs: 5000 };
    const [first, second, third] = report.observations;
    const observations = [first!, { ...second!, reached: true, text: "candidate" }, third!];
    const apart = new RequestReport({ ...fields, observations });
    const made = toErrorReport(new NoQuorumError("x", { cause: apart }), { isWrite: true });
    assert.equal(
      made.why[0],
      "2 of 3 voters are needed, 2 responded within 5s, but none of them is the leader",
    );
    assert.deepEqual(made.fix, [
      "check that nodes 1 and 2 can reach each other: together they can elect a leader",
      "start node 3, then try again",
    ]);
  });

  it("distinguishes a wrong cluster, an unready node and a wrong protocol", () => {
    const fields = { commandId: null, attempts: 1, elapsedMs: 5000 };
    const reportFor = (code: ProbeFailureCode) => {
      const observations = [{ ...report.observations[1]!, failure: { code, detail: "x" } }];
      const cause = new RequestReport({ ...fields, observations });
      const { exit, message, fix } = toErrorReport(new UnreachableError("x", { cause }));
      return [exit, message, fix[0]];
    };
    assert.deepEqual(reportFor("cluster_not_on_port"), [
      5,
      "no node serves the requested cluster: nothing was applied",
      "select an existing cluster with --cluster NAME or RAFT_CLUSTER",
    ]);
    assert.deepEqual(reportFor("not_ready").slice(0, 2), [
      5,
      "no node is ready: nothing was applied",
    ]);
    const other = reportFor("wrong_protocol");
    assert.match(
      String(other[2]),
      /^this port belongs to another program, or .* --http or --etcd port/,
    );
  });

  it("suggests a fix that matches the reason for a denial", () => {
    const cases = [
      ["tls_required", /RAFT_SECRET/],
      ["tls_unsupported", /^connect without credentials/],
      ["untrusted_authority", /^use a certificate from the cluster's certificate authority/],
      ["certificate_not_yet_valid", /^compare the clocks/],
      ["wrong_cluster", /^correct or omit --cluster/],
      [undefined, /^check the endpoint, node id, cluster name and credentials/],
    ] as const;
    for (const [reasonCode, fix] of cases) {
      assert.match(toErrorReport(new DeniedError("x", { reasonCode })).fix[0] ?? "", fix);
      const failure = { code: "denied", detail: "x", ...(reasonCode && { reasonCode }) } as const;
      const observations = [{ ...report.observations[1]!, failure }];
      const cause = new RequestReport({ ...report, observations });
      assert.match(toErrorReport(new DeniedError("x", { cause })).fix[0] ?? "", fix);
    }
  });

  it("shows the cause and the suggested fix separately for a node that cannot apply an entry", () => {
    const coded = { reasonCode: "node_stuck", reasonArgs: ["failure", "advice"] } as const;
    const errors = [new RefusedError("x", [], coded), new UnknownOutcomeError("x", coded)];
    assert.deepEqual(
      errors.map((error) => toErrorReport(error)).map(({ exit, why, fix }) => [exit, why, fix[0]]),
      [[6, ["failure"], "advice"], [7, ["failure"], "advice"]],
    );
  });

  it("shows the local time if a certificate is expired or not yet valid", () => {
    const fixOf = (reasonCode: ReasonCode): string =>
      toErrorReport(new DeniedError("x", { reasonCode })).fix.join();
    const clock = /the clock of this machine may be wrong: it shows \d{4}-.*Z/;
    const dates = [
      "certificate_not_yet_valid",
      "certificate_expired",
      "authority_expired",
    ] as const;
    for (const code of dates) assert.match(fixOf(code), clock);
    assert.doesNotMatch(fixOf("untrusted_authority"), clock);
  });

  it("lists the nodes in an overload error only if some of them are unreachable", () => {
    const healthy = new RequestReport({
      ...report,
      observations: report.observations.map((one) => ({
        ...one,
        reached: true,
        isLeader: one.id === 1,
      })),
    });
    const whyOf = (cause: RequestReport): readonly string[] =>
      toErrorReport(new OverloadedError("x", { cause })).why;
    assert.equal(whyOf(healthy).length, 1);
    assert.deepEqual(whyOf(report).slice(1), report.why);
  });

  it("maps every error to its exit code", () => {
    const cases: readonly (readonly [Error, number, string])[] = [
      [new UsageError("x"), 2, "no"],
      [new CommandFailure("x", { exit: 3 }), 3, "no"],
      [new UnreachableError("x"), 5, "no"],
      [new NoQuorumError("x"), 6, "no"],
      [new NotLeaderError(null, null), 6, "no"],
      [new OverloadedError("x"), 6, "no"],
      [new StaleReadError("x"), 6, "no"],
      [new RevisionCompactedError(7), 3, "no"],
      [new UnknownOutcomeError("x"), 7, "unknown"],
      [new LeadershipLostError("x"), 7, "unknown"],
      [new AnswerForgottenError("x"), 1, "yes"],
      [new DeniedError("x"), 8, "no"],
      [new BadDataError("x", ["y"]), 9, "no"],
      [new StorageError("x"), 9, "no"],
      [new LockedError("DIR/LOCK", 12), 9, "no"],
      [new TooLargeError("x"), 10, "no"],
      [new RequestExpiredError("x"), 10, "unknown"],
      [new RefusedError("x", []), 10, "no"],
      [new ChangeInProgressError("x"), 4, "no"],
      [new NotFoundError("x"), 3, "no"],
      [new FileError("ENOENT", "f", "x"), 3, "no"],
      [new FileError("EACCES", "f", "x"), 8, "no"],
      [new FileError("EPERM", "f", "x"), 8, "no"],
      [new FileError("EROFS", "f", "x"), 8, "no"],
      [new FileError("ENOSPC", "f", "x"), 10, "no"],
      [new FileError("EDQUOT", "f", "x"), 10, "no"],
      [new FileError("EMFILE", "f", "x"), 1, "no"],
      [new FileError("ENFILE", "f", "x"), 1, "no"],
      [new FileError("EIO", "f", "x"), 9, "no"],
      [new FileError("EISDIR", "f", "x"), 9, "no"],
      [new StorageError("x", { cause: new FileError("ENOSPC", "f", "y") }), 10, "no"],
      [new StorageError("x", { cause: new FileError("EROFS", "f", "y") }), 8, "no"],
      [new StorageError("x", { cause: new FileError("EIO", "f", "y") }), 9, "no"],
      [new NoSpaceError(1, new FileError("EDQUOT", "f", "y")), 10, "no"],
      [new BadDataError("x", [], { cause: new FileError("ENOENT", "f", "y") }), 9, "no"],
      [new NetworkError("EADDRINUSE", "x"), 1, "no"],
      [new AssertionError("x"), 1, "no"],
      [new TypeError("x"), 1, "no"],
    ];
    for (const [error, exit, applied] of cases) {
      const made = toErrorReport(error);
      assert.deepEqual([made.exit, made.applied], [exit, applied], error.name);
    }
  });

  it("lists the nodes to start if there is no quorum", () => {
    const made = toErrorReport(new NoQuorumError("x", { cause: report }), { isWrite: true });
    assert.equal(made.message, "no leader: your write was not applied");
    const read = toErrorReport(new NoQuorumError("x", { cause: report }));
    assert.match(read.fix.join("\n"), /--consistency stale/);
    assert.match(made.why[0] ?? "", /2 of 3 voters are needed, 1 responded within 5s/);
    assert.match(made.fix[0] ?? "", /start node 2 or 3/);
    assert.equal(made.retryable, true);
    const learner = {
      address: "d:4",
      id: 4,
      nodeId: 4,
      voter: false,
      reached: false,
      text: "refused",
    };
    const cause = new RequestReport({
      ...report,
      observations: [...report.observations, learner],
    });
    const known = toErrorReport(new NoQuorumError("x", { cause }));
    assert.match(known.fix[0] ?? "", /start node 2 or 3,/, "a learner does not count");
  });

  for (const leaderId of [undefined, 2]) {
    const [follower, ...others] = report.observations;
    const observations = [{ ...follower!, ...(leaderId && { leaderId }) }, ...others];
    const error = new NoQuorumError("x", { cause: new RequestReport({ ...report, observations }) });
    const state = leaderId ? "an unreachable leader" : "no leader";

    it(`does not call a SQL statement a write, with ${state}`, () => {
      const { exit, applied, message } = toErrorReport(error, { isWrite: true, name: "sql" });
      assert.deepEqual([exit, applied], [6, "no"]);
      assert.doesNotMatch(message, /write/);
    });

    it(`suggests a stale read only for a SQL command that has one, with ${state}`, () => {
      for (const name of ["sql ps", "sql clear-alarm", "sql export"]) {
        const { fix } = toErrorReport(error, { isWrite: false, name });
        assert.equal(fix.join().includes("--consistency"), name === "sql export", name);
      }
    });
  }

  it("does not suggest starting nodes if only the client cannot reach the leader", () => {
    const [follower, ...others] = report.observations;
    const observations = [{ ...follower!, leaderId: 2 }, ...others];
    const cause = new RequestReport({ ...report, observations });
    const made = toErrorReport(new NoQuorumError("x", { cause }), { isWrite: true });
    assert.equal(
      made.message,
      "the leader is unreachable from this client: your write was not applied",
    );
    assert.match(made.why[0]!, /1 of 3 voters responded .* cannot reach their leader, node 2/);
    assert.match(made.fix[0]!, /^allow connections from this machine to node 2 at b:2/);
    assert.doesNotMatch(made.fix.join("\n"), /start/);
  });

  it("shows the suggested fix that the server sent with a DeniedError, or a generic one if the server sent none", () => {
    const fix = ["start it with an empty data directory"];
    assert.deepEqual(toErrorReport(new DeniedError("Node 2 was removed", { fix })).fix, fix);
    assert.match(
      toErrorReport(new DeniedError("x")).fix.join(),
      /check the endpoint, node id, cluster name and credentials/,
    );
    // Unreachable nodes are irrelevant to an invalid request.
    assert.deepEqual(toErrorReport(new InvalidRequestError("x", { cause: report })).why, []);
  });

  it("prints the request id if the outcome is unknown", () => {
    const made = toErrorReport(new UnknownOutcomeError("x", { cause: report }));
    assert.equal(made.requestId, `raft-${"ab".repeat(16)}`);
    assert.match(made.fix.join("\n"), /--request-id raft-(ab){16}:/);
    assert.deepEqual(errorDocument(made).error["requestId"], made.requestId);
  });

  it("reports a write as applied if only its result is lost", () => {
    const made = toErrorReport(new AnswerForgottenError("too large", { cause: report }), {
      isWrite: true,
    });
    assert.equal(made.message, "your write was applied, but its result is no longer available");
    assert.equal(made.why[0], "too large");
    assert.match(made.fix.join("\n"), /do not repeat the write/);
    const { error } = errorDocument(made);
    assert.deepEqual([error["applied"], error["retryable"]], ["yes", false]);
  });

  it("asks for a bug report and shows the stack of an unexpected error", () => {
    const made = toErrorReport(new TypeError("x is not a function"));
    assert.equal(made.message, "TypeError: x is not a function");
    assert.match(made.fix.join("\n"), /please report it/);
    assert.ok(made.why.length > 0);
  });

  it("accepts a thrown value that is not an Error", () => {
    assert.match(toErrorReport("text").message, /text/);
  });
});

describe("formatErrorText with stored data in the error", () => {
  it("escapes control characters, and keeps line breaks", () => {
    const text = "a\x1b]0;b\x07\r\x9b\nc";
    const failure = new CommandFailure(text, { exit: 2, why: [text], fix: [text] });
    const shown = formatErrorText(toErrorReport(failure), createStyle(false));
    assert.equal(shown.split("a\\x1b]0;b\\x07\\x0d\\x9b\n").length - 1, 3, shown);
  });
});

describe("errorDocument", () => {
  it("has the documented fields", () => {
    const { error } = errorDocument(toErrorReport(new NoQuorumError("x", { cause: report })));
    assert.deepEqual(Object.keys(error), [
      "code",
      "exit",
      "applied",
      "message",
      "why",
      "fix",
      "retryable",
    ]);
    assert.equal(error["code"], "no_quorum");
  });

  it("has the reason code of a reused request id", () => {
    const reused = new RefusedError("Used", [], { reasonCode: "request_id_reused" });
    const { error } = errorDocument(toErrorReport(reused, { isWrite: true, requestId: "a" }));
    assert.deepEqual([error["code"], error["reasonCode"]], ["refused", "request_id_reused"]);
  });
});

describe("toErrorReport for a command that returns a program's exit code", () => {
  const command = { isWrite: false, returnsProgramCode: true };

  it("exits with code 125 if raft itself fails, and still reports the original error code, such as no_quorum", () => {
    const { exit, code } = toErrorReport(new NoQuorumError("nobody leads"), command);
    assert.deepEqual([exit, code], [125, "no_quorum"]);
  });

  it("keeps exit code 124 (lock not acquired) instead of replacing it with the generic code 125", () => {
    const { exit, code } = toErrorReport(new CommandFailure("held", { exit: 124 }), command);
    assert.deepEqual([exit, code], [124, "not_acquired"]);
  });
});

describe("formatErrorText", () => {
  it("shows error, why and fix in columns", () => {
    const text = formatErrorText({
      exit: 6,
      code: "no_quorum",
      applied: "no",
      message: "no leader: your write was not applied",
      why: ["2 of 3 voters are needed", "1 a:1  follower"],
      fix: ["start node 2 or 3"],
      retryable: true,
    }, createStyle(false));
    assert.equal(
      text,
      "error: no leader: your write was not applied                      [no_quorum, exit 6]\n" +
        "  why:  2 of 3 voters are needed\n" +
        "        1 a:1  follower\n" +
        "  fix:  start node 2 or 3\n",
    );
  });
});
