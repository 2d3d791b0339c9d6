/** Generators of messages for property tests. */
import { fc } from "./fast_check.ts";

/** Generates plain objects that have a constant `type` and the given random fields. */
export function tagged<const Type extends string, Fields>(
  type: Type,
  fields: { [Key in keyof Fields]: fc.Arbitrary<Fields[Key]> },
): fc.Arbitrary<{ type: Type } & Fields> {
  const model = { type: fc.constant(type), ...fields };
  return fc.record(model, { noNullPrototype: true }) as fc.Arbitrary<{ type: Type } & Fields>;
}
