/**
 * The rule against built-ins of the language that the oldest Node lacks. The gate runs the
 * simulated worlds on one runtime, a newer one, so a call of something new would be found by a
 * user. The compiler knows one library of the language for all files, the newest.
 */
import ts from "typescript";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

/** Functions and methods that came after Node 20. */
const newBuiltins = new Set([
  ...["withResolvers", "fromAsync", "groupBy", "sumPrecise", "getOrInsert", "getOrInsertComputed"],
  ...["symmetricDifference", "isSubsetOf", "isSupersetOf", "isDisjointFrom", "toHex"],
]);

const makesIterator = /^(?:keys|values|entries|matchAll)$/;
const helpsIterator = /^(?:map|filter|take|drop|flatMap|reduce|forEach|some|every|find)$/;

/** The object and the method, where the node is the call of one. */
function readCall(node: ts.Node): { readonly object: ts.Node; readonly method: string } | null {
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return null;
  return { object: node.expression.expression, method: node.expression.name.text };
}

/** Whether it is `map.values()` or the like; `Object.values(x)` is an array. */
function isIterator(node: ts.Node): boolean {
  const call = readCall(node);
  if (call === null || !makesIterator.test(call.method)) return false;
  return !ts.isIdentifier(call.object) || call.object.text !== "Object";
}

/**
 * Sources call nothing that Node 20 does not have.
 *
 * @param source The file to check.
 */
export function checkNewBuiltins(source: SourceFile): Problem[] {
  if (!/^src\/(?!tools\/browser\/)/.test(source.path)) return [];
  return source.nodes.calls.flatMap((node) => {
    const call = readCall(node);
    if (call === null) return [];
    const isHelper = helpsIterator.test(call.method) && isIterator(call.object);
    if (!isHelper && !newBuiltins.has(call.method)) return [];
    const where = isHelper ? " on an iterator" : "";
    return [problemAt(source, node, `Do not call ${call.method}()${where}: Node 20 lacks it`)];
  });
}
