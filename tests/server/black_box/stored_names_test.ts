/**
 * Incident files store checkpoints, inputs and effects as JSON, by field name. Replay ignores names
 * that it does not know, so a rename would silently change what an earlier incident means.
 *
 * stored_names.txt has one line for each stored record type. Add new names there; never change one.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { fileURLToPath } from "node:url";
import ts from "@typescript/typescript6";

const SOURCE = fileURLToPath(
  new URL("../../../src/server/black_box/box_record.ts", import.meta.url),
);

const byCodePoint = (a: string, b: string): number => a < b ? -1 : 1;

/** Lists the field names and string constants of each record type that `root` can contain. */
function storedShapes(checker: ts.TypeChecker, root: ts.Type): string[] {
  const shapes = new Set<string>();
  const types = new Set([root]);
  for (const type of types) {
    if (type.isUnion()) type.types.forEach((member) => types.add(member));
    else if (checker.isArrayType(type) || checker.isTupleType(type)) {
      checker.getTypeArguments(type as ts.TypeReference).forEach((item) => types.add(item));
    } else if (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) {
      // The recorder omits payloads, and JSON omits functions.
      const fields = type.getProperties().filter(({ name }) => name !== "data").map((field) => {
        const value = checker.getTypeOfSymbol(field);
        types.add(value);
        const constants = (value.isUnion() ? value.types : [value])
          .flatMap((member) => member.isStringLiteral() ? [member.value] : []);
        return constants.length === 0
          ? field.name
          : `${field.name}=${constants.sort(byCodePoint).join("|")}`;
      });
      if (fields.length > 0) shapes.add(fields.sort(byCodePoint).join(" "));
    }
  }
  return [...shapes].sort(byCodePoint);
}

it("the flight recorder keeps the field names that earlier releases stored", () => {
  const program = ts.createProgram([SOURCE], { strict: true, lib: ["lib.esnext.d.ts"], types: [] });
  const checker = program.getTypeChecker();
  const module = checker.getSymbolAtLocation(program.getSourceFile(SOURCE)!)!;
  const root = checker.tryGetMemberInModuleExports("BoxRecord", module)!;
  const shapes = storedShapes(checker, checker.getDeclaredTypeOfSymbol(root));
  const pinned = readFileSync(new URL("stored_names.txt", import.meta.url), "utf8");
  assert.deepEqual(shapes, pinned.trimEnd().split("\n"));
});
