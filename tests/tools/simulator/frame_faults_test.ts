import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ByteBuilder } from "../../../src/wire/format/byte_builder.ts";
import { writeClientMessage } from "../../../src/wire/messages/client_codec.ts";
import { FrameFaults } from "../../../src/tools/simulator/faults/fault_context.ts";
import { healthyNetwork } from "../../../src/tools/simulator/world/simulated_link.ts";

function shutdownError(correlationId: number, applied: "no" | "unknown"): Uint8Array {
  const builder = new ByteBuilder();
  writeClientMessage(builder, {
    type: "errorAnswer",
    correlationId,
    code: "shutdown",
    applied,
    message: "",
    leaderId: 0,
    leaderAddress: "",
    logTimeMs: 0,
    why: [],
    fix: [],
    isDenied: false,
    lacks: "nothing",
  });
  return builder.bytes.slice(0, builder.length);
}

describe("frame faults", () => {
  for (const verdict of [{ kind: "drop" }, { kind: "delay", delayMs: 5 }] as const) {
    it(`withhold the notice that all responses were sent after a ${verdict.kind}`, () => {
      const network = healthyNetwork();
      const faults = new FrameFaults();
      faults.install(network);
      const send = (to: string, bytes: Uint8Array) =>
        network.frameFault!({ from: "node-1", to, bytes }).kind;
      const end = faults.add(() => verdict);
      send("node-2", shutdownError(7, "no"));
      end();
      assert.equal(send("node-2", shutdownError(8, "no")), "deliver");
      assert.equal(send("node-2", shutdownError(0, "unknown")), "deliver");
      assert.equal(send("node-2", shutdownError(0, "no")), "drop");
      assert.equal(send("node-3", shutdownError(0, "no")), "deliver");
    });
  }
});
