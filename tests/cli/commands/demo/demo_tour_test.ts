import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Cluster } from "../../../../src/cli/cluster_client.ts";
import { DemoError, DemoTour } from "../../../../src/cli/commands/demo/demo_tour.ts";
import type { LocalCluster } from "../../../../src/cli/commands/demo/local_cluster.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";

describe("DemoTour", () => {
  it("leaks no listeners on its abort signal", async () => {
    const { signal } = new AbortController();
    let listeners = 0;
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    signal.addEventListener = (...words: Parameters<typeof add>) => {
      listeners += 1;
      add(...words);
    };
    signal.removeEventListener = (...words: Parameters<typeof remove>) => {
      listeners -= 1;
      remove(...words);
    };
    const nodes = { heal: () => {}, nodes: [], endpoints: [] } as unknown as LocalCluster;
    const leader = () => Promise.reject(new DemoError("none"));
    const story = new DemoTour({
      runtime: await detectRuntime(),
      nodes,
      cluster: { leader } as unknown as Cluster,
      spareAddress: "127.0.0.1:1",
      onStep: () => {},
      pauseMs: 1,
      signal,
    });
    await assert.rejects(story.run(), DemoError);
    assert.equal(listeners, 0);
  });
});
