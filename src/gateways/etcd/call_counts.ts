/**
 * Counts the calls of etcd's clients, by method and by how they end: two additions for each.
 *
 * @module
 */
import type { CallReadings } from "../../observability/node_readings.ts";

/** How many statuses gRPC has. */
const STATUSES = 17;

/** The calls of one method. */
export class CallTally {
  /** How many have begun. */
  begun = 0;
  /** How many have ended, by the number of their status. */
  readonly ended: number[] = Array.from({ length: STATUSES }, () => 0);

  /** One has ended. */
  end(status: number): void {
    this.ended[status]! += 1;
  }
}

/** What is counted: calls by their paths, `SERVICE/METHOD`. */
interface CountedCalls {
  readonly unary?: Readonly<Record<string, object>>;
  readonly streams?: Readonly<Record<string, object>>;
}

export class CallCounts {
  readonly #tallies = new Map<object, CallTally>();
  readonly #calls: CountedCalls;

  /** Counts the calls of a catalogue. */
  constructor(calls: CountedCalls) {
    this.#calls = calls;
  }

  /** A call of the catalogue begins; its end is to be told to what this returns. */
  begin(call: object): CallTally {
    let tally = this.#tallies.get(call);
    if (tally === undefined) this.#tallies.set(call, tally = new CallTally());
    tally.begun += 1;
    return tally;
  }

  /** What was counted so far, for each method that was called. */
  read(): readonly CallReadings[] {
    const { unary = {}, streams = {} } = this.#calls;
    return [...Object.entries(unary), ...Object.entries(streams)].flatMap(([path, call]) => {
      const tally = this.#tallies.get(call);
      if (tally === undefined) return [];
      const [service = "", method = ""] = path.split("/");
      const { begun, ended } = tally;
      return [{ service, method, isStream: path in streams, begun, ended: [...ended] }];
    });
  }
}
