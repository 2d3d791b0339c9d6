/**
 * fast-check with the seed of the slice. By itself it draws a seed for each property, so that a
 * gate which failed could not be repeated.
 *
 * @module
 */
import fc from "fast-check";
import { SEED } from "./slice.ts";

fc.configureGlobal({ seed: SEED });

export { fc };
