/**
 * Stores the page's state in the URL fragment, so that links, reloads and the back button work.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";

/** A field that the fragment lacks is "". */
export interface Route {
  readonly view: string;
  /** `prefix`, `after` and `key` are ids of keys (see `KeyLink`). */
  readonly prefix: string;
  readonly after: string;
  readonly key: string;
  /** The revision before which the history of the key starts. */
  readonly before: string;
  readonly table: string;
  /** The number of rows before the displayed page of the view's main table. */
  readonly skip: string;
}

export function useRoute(): Route {
  const [route, setRoute] = useState(readRoute);
  useEffect(() => {
    const update = () => setRoute(readRoute());
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return route;
}

export function linkTo(route: Partial<Route>): string {
  return `#${new URLSearchParams(Object.entries(route).filter(([, value]) => value !== ""))}`;
}

function readRoute(): Route {
  const fields = new URLSearchParams(location.hash.slice(1));
  const field = (name: keyof Route) => fields.get(name) ?? "";
  return {
    view: field("view"),
    prefix: field("prefix"),
    after: field("after"),
    key: field("key"),
    before: field("before"),
    table: field("table"),
    skip: field("skip"),
  };
}
