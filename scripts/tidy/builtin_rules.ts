/**
 * Forbids built-ins that the oldest supported Node lacks. Nothing else would catch them: most tests
 * run on one newer runtime, and the compiler uses the newest `lib` for all files.
 */
import ts from "@typescript/typescript6";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

/** Functions and methods that came after Node 20. */
const newBuiltins = new Set([
  ...["withResolvers", "fromAsync", "groupBy", "sumPrecise", "getOrInsert", "getOrInsertComputed"],
  ...["symmetricDifference", "isSubsetOf", "isSupersetOf", "isDisjointFrom", "toHex"],
]);

const makesIterator = /^(?:keys|values|entries|matchAll)$/;
const helpsIterator = /^(?:map|filter|take|drop|flatMap|reduce|forEach|some|every|find)$/;

/** Returns null unless the node is a method call. */
function readCall(node: ts.Node): { readonly object: ts.Node; readonly method: string } | null {
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return null;
  return { object: node.expression.expression, method: node.expression.name.text };
}

/**
 * Whether the node is a call such as `map.values()`. `Object.values(x)` returns an array instead.
 */
function isIterator(node: ts.Node): boolean {
  const call = readCall(node);
  if (call === null || !makesIterator.test(call.method)) return false;
  return !ts.isIdentifier(call.object) || call.object.text !== "Object";
}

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
