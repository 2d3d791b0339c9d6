import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readNames, violationsOf } from "../../scripts/etcd/written_objects.ts";

describe("readNames", () => {
  it("returns the Kubernetes object names in the output, and skips error lines and an unterminated last line", () => {
    const output = "configmap/a created\nError from server: unavailable\nconfigmap/b\nconfigmap/c";
    assert.deepEqual([...readNames(output)], ["configmap/a", "configmap/b"]);
  });
});

describe("violationsOf", () => {
  const [a, b] = ["configmap/a", "configmap/b"];

  it("reports acknowledged objects that are lost, and existing objects that no watch delivered", () => {
    const objects = { acknowledged: new Set([a]), listed: new Set([b]), watched: new Set([a]) };
    assert.deepEqual(violationsOf(objects), [
      "configmap/a was acknowledged and is lost",
      "configmap/b exists, but no watch reported it",
    ]);
  });

  it("accepts an object that exists although its write was not acknowledged", () => {
    const both = new Set([a, b]);
    assert.deepEqual(violationsOf({ acknowledged: new Set([a]), listed: both, watched: both }), []);
  });
});
