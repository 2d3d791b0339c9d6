/** A failed assertion of the library stops the node, but an error of a handler never does. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError, defineStateMachine, HandlerError } from "../../../mod.ts";
import { assert as assertInvariant } from "../../../src/base/assert.ts";
import { decodeResponse } from "../../../src/stores/typed/messages.ts";
import { Agenda } from "../../../src/stores/typed/state/agenda.ts";
import { KeyedDraft } from "../../../src/stores/typed/state/draft.ts";

function raise(): never {
  throw new AssertionError("from the application");
}

const definition = defineStateMachine({ value: {} })
  .command("write", (state) => void (state.value = {}))
  .command("throw", raise)
  .command("getter", (state) => {
    state.value = Object.defineProperty({}, "field", { get: raise, enumerable: true });
  });

function start(): (name: keyof typeof definition.encode) => unknown {
  const machine = definition.create();
  const context = { index: 1, term: 1, logTimeMs: 0 };
  return (name) => decodeResponse(machine.apply(definition.encode[name](), context));
}

describe("an AssertionError in a typed command", () => {
  it("is a handler error if the handler or a getter has thrown it", () => {
    const apply = start();
    for (const name of ["throw", "getter"] as const) {
      apply("write");
      assert.throws(() => apply(name), HandlerError);
    }
  });

  for (const { name, prototype } of [KeyedDraft, Agenda]) {
    it(`reaches the node if the commit of ${name} has thrown it`, () => {
      const apply = start();
      const { commit } = prototype;
      prototype.commit = () => assertInvariant(false, "injected");
      try {
        assert.throws(() => apply("write"), AssertionError);
      } finally {
        prototype.commit = commit;
      }
    });
  }
});
