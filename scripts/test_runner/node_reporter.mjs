/**
 * A Node test reporter that writes one JSON line per finished test or suite, for node_report.ts.
 * The output of Node's own reporters cannot be distinguished from the output of tests.
 *
 * This is plain JavaScript because Node loads reporters before `--import` takes effect.
 */

function reasonOf({ skip, todo }) {
  if (typeof skip === "string") return skip;
  if (skip) return "";
  if (typeof todo === "string" && todo !== "") return `todo: ${todo}`;
  return todo ? "todo" : undefined;
}

// deno-lint-ignore explicit-module-boundary-types
export default async function* report(source) {
  for await (const { type, data } of source) {
    if (type !== "test:pass" && type !== "test:fail") continue;
    const line = {
      ok: type === "test:pass",
      name: data.name,
      nesting: data.nesting,
      skip: reasonOf(data),
      error: data.details?.error?.message,
    };
    yield `${JSON.stringify(line)}\n`;
  }
}
