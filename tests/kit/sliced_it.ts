import { it } from "node:test";
import { sliceOf } from "./slice.ts";

type Register = (name: string, test: () => Promise<void>) => void;

/** Returns an `it` for expensive tests. A slice runs one in `oneIn` of the tests that use it. */
export function slicedIt({ oneIn }: { readonly oneIn: number }): Register {
  const selected = sliceOf([...Array(oneIn).keys()], { oneIn });
  let count = 0;
  return (name, test) => {
    if (selected.includes(count++ % oneIn)) it(name, test);
  };
}
