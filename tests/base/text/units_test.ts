import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  formatDuration,
  formatSize,
  parseDuration,
  parseSize,
} from "../../../src/base/text/units.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

function errorOf(run: () => unknown): UsageError {
  return thrownBy(run, UsageError);
}

describe("parseDuration", () => {
  it("parses every unit", () => {
    assert.deepEqual(
      ["500ms", "5s", "2m", "1h", "1d", "1.5s", " 3s "].map((text) => parseDuration(text)),
      [500, 5000, 120_000, 3_600_000, 86_400_000, 1500, 3000],
    );
  });

  it("suggests units for a number without one", () => {
    const { message, fix } = errorOf(() => parseDuration("5"));
    assert.match(message, /the unit is missing/);
    assert.match(fix.join("\n"), /write 5ms or 5s; .*500ms/);
  });

  it("rejects malformed input and shows the accepted forms", () => {
    for (const text of ["", "s", "5 years", "-5s", "1e3s", "5S"]) {
      assert.match(errorOf(() => parseDuration(text)).fix.join("\n"), /500ms, 5s/);
    }
  });
});

describe("parseSize", () => {
  it("parses every unit", () => {
    assert.deepEqual(
      ["512B", "64KiB", "16MiB", "1GiB", "1kB", "2MB"].map((text) => parseSize(text)),
      [512, 65_536, 16_777_216, 1_073_741_824, 1000, 2_000_000],
    );
  });

  it("suggests units for a number without one", () => {
    assert.match(errorOf(() => parseSize("64")).fix.join("\n"), /^write 64B or 64MiB; accepted/);
    assert.match(errorOf(() => parseSize("5000")).fix.join("\n"), /^write 5000B, which is 4.9KiB;/);
  });

  it("suggests adding the unit B to a bare number only if the resulting size would be a multiple of the required step", () => {
    const range = { min: 4096, step: 512 };
    assert.match(
      errorOf(() => parseSize("5000", range)).fix.join("\n"),
      /^expected a multiple of 512B$/,
    );
    assert.match(errorOf(() => parseSize("5120", range)).fix.join("\n"), /^write 5120B, which/);
  });

  it("does not suggest a size that is out of range", () => {
    const range = { min: 4096, max: 2 ** 30 };
    assert.match(errorOf(() => parseSize("64", range)).fix.join("\n"), /^write 64MiB; accepted/);
    assert.match(errorOf(() => parseSize("1500", range)).fix.join("\n"), /^expected 4KiB to 1GiB$/);
    assert.match(errorOf(() => parseSize("2GiB", range)).message, /: expected 4KiB to 1GiB$/);
  });
});

describe("formatDuration and formatSize", () => {
  it("round-trip with the parsers", () => {
    for (const text of ["350ms", "5s", "2.5m", "3h", "2d"]) {
      assert.equal(formatDuration(parseDuration(text)), text);
    }
    for (const text of ["512B", "64KiB", "1.5MiB", "3GiB"]) {
      assert.equal(formatSize(parseSize(text)), text);
    }
  });
});
