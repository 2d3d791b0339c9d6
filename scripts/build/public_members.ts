/**
 * Removes the members that are tagged `@ignore` from the published declarations, so that an editor
 * offers only what the API documentation shows. The bundler then drops the types that only those
 * members used.
 */
import ts from "@typescript/typescript6";
import type { Plugin } from "rollup";

function ignoredMembers(node: ts.Node): ts.Node[] {
  const isMember = ts.isClassElement(node) || ts.isTypeElement(node);
  if (isMember && ts.getJSDocTags(node).some(({ tagName }) => tagName.text === "ignore")) {
    return [node];
  }
  return node.getChildren().flatMap(ignoredMembers);
}

export const publicMembers: Plugin = {
  name: "public_members",
  transform(code, path) {
    if (!code.includes("@ignore")) return null;
    const file = ts.createSourceFile(path, code, ts.ScriptTarget.Latest, true);
    return ignoredMembers(file).reduceRight((text, member) => {
      // A class that declares no constructor would have a public one.
      const rest = ts.isConstructorDeclaration(member) ? "\n    protected constructor();" : "";
      return text.slice(0, member.pos) + rest + text.slice(member.end);
    }, code);
  },
};
