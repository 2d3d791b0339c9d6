/** Fuzzes every decoder that reads external input. Use `npm run fuzz` for longer runs. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { crc32 } from "../../src/base/crypto/checksum.ts";
import { DECODER_INPUTS, valuesOf } from "../kit/slice.ts";
import { foundInputs } from "./found_inputs.ts";
import { fuzz, Fuzzer, type Target } from "./fuzzer.ts";
import { targets } from "./targets.ts";

/** A decoder with a deliberate bug. */
const buggy: Target = {
  name: "careless",
  samples: () => [Uint8Array.of(0, 1, 2, 3, 4, 5, 6, 7)],
  read: (input) => {
    if (input[3] === 0xff) throw new TypeError("it did not expect that");
  },
  refusals: [RangeError],
};

describe("fuzzed decoders", () => {
  const { numRuns, seed } = valuesOf(DECODER_INPUTS);

  for (const target of targets) {
    it(`${target.name} accepts or cleanly rejects every input`, async () => {
      await fuzz(target, seed, numRuns);
    });
  }

  for (const [i, [name, input]] of foundInputs.entries()) {
    it(`${name} handles regression input ${i + 1}`, async () => {
      const fuzzer = await Fuzzer.create(targets.find((target) => target.name === name)!);
      const error = await fuzzer.try(new Uint8Array(Buffer.from(input, "base64")));
      assert.equal(error, null, error?.stack);
    });
  }
});

describe("the fuzzer", () => {
  it("finds a bug and minimizes its input", async () => {
    const fuzzer = await Fuzzer.create(buggy);
    const fault = await fuzzer.run({ seed: 1, first: 0, count: 5_000 });
    assert.match(String(fault?.error), /did not expect/);
    assert.deepEqual([...fault!.input.subarray(3)], [0xff]);
  });

  it("finds a decoder that allocates from an untrusted length", async () => {
    const read = ([first = 0]: Uint8Array) => void new Uint8Array(2 ** 17 * first);
    const fuzzer = await Fuzzer.create({ ...buggy, read });
    const fault = await fuzzer.run({ seed: 1, first: 0, count: 5_000 });
    assert.match(String(fault?.error), /make it allocate/);
  });

  it("generates the same inputs from a seed on every runtime", async () => {
    const fuzzer = await Fuzzer.create(buggy);
    let checksum = 0;
    for (let number = 0; number < 500; number += 1) {
      checksum = crc32(fuzzer.input(7, number), checksum);
    }
    assert.equal(checksum, 193_970_271);
  });
});
