/**
 * Reads tests/testdata/etcd/keys.txt, a transcript of requests to an initially empty etcd and its
 * responses. In that file, keys and values are plain text, and headers have only the revision.
 */

/** The fields that hold bytes. */
const BYTES = new Set(["key", "range_end", "value"]);

interface Step {
  /** The method name in the JSON gateway. */
  readonly call: string;
  readonly request: unknown;
  /** Null if no response has been recorded yet. */
  readonly response: unknown;
}

export function readSteps(text: string): Step[] {
  const steps = text.split(/\n(?! )/).filter((step) => step !== "");
  return steps.map((step) => {
    const [line = "", response = "null"] = step.split("\n");
    const [call = ""] = line.split(" ", 1);
    return {
      call,
      request: JSON.parse(line.slice(call.length)),
      response: JSON.parse(response),
    };
  });
}

/** Encodes the byte fields of a request as base64. */
export function toGateway(request: unknown): unknown {
  return mapValues(request, (name, value) => BYTES.has(name) ? btoa(value) : value);
}

/** Converts a gateway response to the transcript format. */
export function fromGateway(response: unknown): unknown {
  const named = mapValues(response, (name, value) => BYTES.has(name) ? atob(value) : value);
  const { header, message, code, error: _, ...rest } = named as Record<string, unknown>;
  if (message !== undefined) return { code, message };
  const { revision } = header as { readonly revision: string };
  return { revision, ...rest };
}

/** Recursively maps the primitive values in a JSON value. */
function mapValues(value: unknown, map: (name: string, value: string) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => mapValues(item, map));
  const fields = Object.entries(value as Record<string, unknown>).map(([name, held]) => [
    name,
    typeof held === "object" ? mapValues(held, map) : map(name, held as string),
  ]);
  return Object.fromEntries(fields);
}
