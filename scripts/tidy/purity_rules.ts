import ts from "@typescript/typescript6";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

/** The folders and files whose code must be deterministic. */
const purePaths = [
  "src/core/consensus/",
  "src/core/state_machine/",
  "src/base/text/byte_string.ts",
  "src/stores/live_fan_out.ts",
  "src/wire/messages/command_id.ts",
];

/** Built-ins that are not deterministic. */
const impureProperties = new Set(["Date.now", "Math.random"]);

function isNamed(node: ts.Node, name: string): boolean {
  return ts.isIdentifier(node) && node.text === name;
}

function impureNameOf(node: ts.Node): string | undefined {
  if (ts.isPropertyAccessExpression(node) && ts.isIdentifier(node.expression)) {
    const name = `${node.expression.text}.${node.name.text}`;
    return impureProperties.has(name) ? name : undefined;
  }
  if (ts.isNewExpression(node) && isNamed(node.expression, "Date")) return "new Date";
  return isNamed(node, "globalThis") ? "globalThis" : undefined;
}

/** The consensus core and the state machine use no clock, no randomness and no global object. */
export function checkImpureNames(source: SourceFile): Problem[] {
  if (!purePaths.some((path) => source.path.startsWith(path))) return [];
  const problems: Problem[] = [];
  // This rule needs every identifier, which `source.nodes` leaves out. It applies to few files.
  const visit = (node: ts.Node): void => {
    const name = impureNameOf(node);
    if (name !== undefined) {
      problems.push(problemAt(source, node, `Replace ${name}: pass time and randomness as inputs`));
    }
    ts.forEachChild(node, visit);
  };
  visit(source.tree);
  return problems;
}
