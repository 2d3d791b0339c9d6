/**
 * Requests for keys and what an etcd answered to them, one after another from an empty store:
 * tests/testdata/etcd/keys.txt. Keys and values are texts there, and headers have revisions alone.
 */

/** The fields that hold bytes. */
const BYTES = new Set(["key", "range_end", "value"]);

interface Step {
  /** As the JSON gateway calls it. */
  readonly call: string;
  readonly request: unknown;
  /** Missing where nobody was asked yet. */
  readonly answer: unknown;
}

/** Reads a story. */
export function readStory(text: string): Step[] {
  const steps = text.split(/\n(?! )/).filter((step) => step !== "");
  return steps.map((step) => {
    const [line = "", answer = "null"] = step.split("\n");
    const [call = ""] = line.split(" ", 1);
    return {
      call,
      request: JSON.parse(line.slice(call.length)),
      answer: JSON.parse(answer),
    };
  });
}

/** A request as the gateway takes it. */
export function toGateway(request: unknown): unknown {
  return mapValues(request, (name, value) => BYTES.has(name) ? btoa(value) : value);
}

/** What the gateway answers, as a story has it. */
export function readableAnswer(answer: unknown): unknown {
  const named = mapValues(answer, (name, value) => BYTES.has(name) ? atob(value) : value);
  const { header, message, code, error: _, ...rest } = named as Record<string, unknown>;
  if (message !== undefined) return { code, message };
  const { revision } = header as { readonly revision: string };
  return { revision, ...rest };
}

/** Maps the texts and numbers in a value of JSON, however deep. */
function mapValues(value: unknown, map: (name: string, value: string) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => mapValues(item, map));
  const fields = Object.entries(value as Record<string, unknown>).map(([name, held]) => [
    name,
    typeof held === "object" ? mapValues(held, map) : map(name, held as string),
  ]);
  return Object.fromEntries(fields);
}
