/** Reduces JSON documents to their shape: the field names and types, without most values. */

/** Fields that hold a code. Programs match these values, so the shape includes them. */
const CODE_FIELD = /^(applied|cause|certainty|check|code|kind|op|presence|role|state|status|type)$/;

function sorted(texts: Iterable<string>): string[] {
  return [...texts].sort((a, b) => Number(a > b) - Number(a < b));
}

function typeOf(field: string, value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) {
    const itemTypes = new Set(value.map((item) => typeOf(field, item)));
    return `[${sorted(itemTypes)}]`;
  }
  const isCode = CODE_FIELD.test(field) && typeof value === "string" && /^[\w-]+$/.test(value);
  return isCode ? JSON.stringify(value) : typeof value;
}

/**
 * Returns one line for each object path, with the union of the fields found at that path. Each
 * kind of event gets its own path.
 */
export function shapeOf(documents: readonly unknown[]): string[] {
  const fieldsByPath = new Map<string, Set<string>>();
  function visit(parent: string, value: unknown): void {
    if (typeof value !== "object" || value === null) return;
    if (Array.isArray(value)) return value.forEach((item) => visit(`${parent}[]`, item));
    const path = "event" in value && typeof value.event === "string"
      ? `${parent}(${value.event})`
      : parent;
    const fields = fieldsByPath.get(path) ?? new Set();
    fieldsByPath.set(path, fields);
    for (const [field, child] of Object.entries(value)) {
      fields.add(`${field}:${typeOf(field, child)}`);
      visit(`${path}.${field}`, child);
    }
  }
  for (const document of documents) visit("$", document);
  return sorted([...fieldsByPath].map(([path, fields]) => [path, ...sorted(fields)].join(" ")));
}
