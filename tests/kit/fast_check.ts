/** fast-check with the slice's seed. Its default random seed would make failures unrepeatable. */
import * as fc from "fast-check";
import { SEED } from "./slice.ts";

fc.configureGlobal({ seed: SEED });

export { fc };
