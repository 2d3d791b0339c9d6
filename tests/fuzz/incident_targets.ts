/** Fuzz targets for flight recorder data and incident files. */
import { RecordPacker, unpack } from "../../src/server/black_box/packing.ts";
import { findSections, RecorderPages } from "../../src/server/black_box/pages.ts";
import { joinBytes } from "../../src/base/bytes.ts";
import { BadDataError } from "../../src/base/errors.ts";
import { replayIncident } from "../../src/tools/incident/replay_incident.ts";
import type { Target } from "./fuzzer.ts";

const ROWS = [[16, 2, 7, 7, 1, 3, 0, 0, 2, 2, 1, 2], [2, 5], [1, 7, 8, 8, 0, 3, 0]];
const EVENT = { type: "event", event: "leader" };
const BEGINNING = {
  type: "begin",
  options: {
    nodeId: 1,
    currentTerm: 2,
    votedFor: 0,
    commitIndex: 7,
    baseIndex: 7,
    baseTerm: 2,
    lastIndex: 7,
    termRuns: [],
    configurations: [{
      index: 1,
      configuration: { voters: [{ id: 1 }, { id: 2 }], votersOld: [], learners: [], format: 1 },
    }],
  },
};

function packed(): Uint8Array {
  const parts: Uint8Array[] = [];
  const packer = new RecordPacker((bytes) => parts.push(bytes.slice()));
  packer.pack([...ROWS, 1.5, JSON.stringify(EVENT), ...ROWS, 900]);
  return joinBytes(parts);
}

function paged(): Uint8Array {
  const pages = new RecorderPages(8_192, new Uint8Array(0));
  pages.begin(0);
  pages.append(packed(), 900);
  return pages.readSections(0).bytes;
}

function file(): Uint8Array {
  const header = { incident: 1, startsAtMs: 0, durationMs: 9, turnsCount: 2, tracks: [1] };
  const lines = [header, [0, 0, [BEGINNING]], [0, 9, [...ROWS, EVENT, { type: "end" }], [0]]];
  return new TextEncoder().encode(lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
}

export const incidentTargets: readonly Target[] = [
  { name: "black-box-pages", samples: () => [paged()], read: findSections, refusals: [] },
  {
    name: "black-box-stretch",
    samples: () => [packed()],
    read: (input) => [...unpack(input)],
    refusals: [],
  },
  {
    name: "incident-file",
    samples: () => [file()],
    words: ['"', "{", "}", "[", "]", ",", "\n", "null", "-1", "1e999", '"input"', '"send"'],
    read: replayIncident,
    refusals: [BadDataError],
    share: 0.25,
  },
];
