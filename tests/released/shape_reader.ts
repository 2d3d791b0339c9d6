/**
 * Reads the types of shared_shapes.ts with the TypeScript compiler.
 *
 * A shape is stored as one line for each type: a path from a symbol to the type, a colon, and the
 * type's parts. The names of types do not appear, because they may change. A part is one of:
 *
 * - `name`: a member
 * - `(0)`: the first parameter
 * - `()`: the result
 * - `<0>`: the first type argument of a standard type, such as an array or a promise
 * - `"text"`: a value of a union of strings
 *
 * A part ends with `?` if it can be absent.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import ts from "typescript";

interface Part {
  /** Several alternatives of a union can have the same part. */
  readonly types: readonly ts.Type[];
  readonly isOptional: boolean;
}

const byText = (a: string, b: string): number => a < b ? -1 : 1;

export class ShapeReader {
  readonly #checker: ts.TypeChecker;
  readonly #root: ts.Type;

  /** Applies this repository's shared_shapes.ts to the source in `checkout`. */
  constructor(checkout: string) {
    const list = join(checkout, "tests/released/shared_shapes.ts").replaceAll("\\", "/");
    const listText = readFileSync(new URL("shared_shapes.ts", import.meta.url), "utf8");
    const options: ts.CompilerOptions = {
      strict: true,
      target: ts.ScriptTarget.ESNext,
      module: ts.ModuleKind.Preserve,
      types: [],
    };
    const host = ts.createCompilerHost(options);
    host.readFile = (path) => path === list ? listText : ts.sys.readFile(path);
    const program = ts.createProgram([list], options, host);
    this.#checker = program.getTypeChecker();
    const declaration = program.getSourceFile(list)!.statements.find(ts.isInterfaceDeclaration)!;
    this.#root = this.#checker.getTypeAtLocation(declaration);
  }

  /** Describes each reachable type once, under its shortest path. */
  describe(): string {
    const seen = new Set<ts.Type>();
    const queue = [...this.#partsOf([this.#root])];
    const lines: string[] = [];
    for (const [path, { types }] of queue) {
      if (types.every((type) => seen.has(type))) continue;
      for (const type of types) seen.add(type);
      const parts = this.#partsOf(types);
      if (parts.size > 0) lines.push(`${path}: ${namesOf(parts).join(" ")}\n`);
      for (const [name, part] of parts) queue.push([`${path} ${name}`, part]);
    }
    return lines.sort(byText).join("");
  }

  /** Returns the parts of the type at this path, or none if the path does not exist. */
  partsAt(path: readonly string[]): string[] {
    let parts = this.#partsOf([this.#root]);
    for (const name of path) parts = this.#partsOf(parts.get(name)?.types ?? []);
    return namesOf(parts);
  }

  #partsOf(types: readonly ts.Type[]): Map<string, Part> {
    const checker = this.#checker;
    const parts = new Map<string, Part>();
    const add = (name: string, type: ts.Type | null, isOptional: boolean): void => {
      const alternatives = type === null ? [] : type.isUnion() ? type.types : [type];
      parts.set(name, { types: [...parts.get(name)?.types ?? [], ...alternatives], isOptional });
    };
    for (const type of types) {
      if (type.isStringLiteral()) add(`"${encodeURIComponent(type.value)}"`, null, true);
      if (!(type.flags & ts.TypeFlags.StructuredType)) continue;
      if (isStandard(type.symbol) && "target" in type && !type.aliasSymbol) {
        const typeArguments = checker.getTypeArguments(type as ts.TypeReference);
        typeArguments.forEach((argument, index) => add(`<${index}>`, argument, false));
      }
      for (const member of type.getProperties()) {
        const isPrivateOrSymbol = /^(?:#|__[@#])/.test(member.name);
        if (isPrivateOrSymbol || isStandard(member)) continue;
        const isOptional = (member.flags & ts.SymbolFlags.Optional) !== 0;
        add(member.name, checker.getTypeOfSymbol(member), isOptional);
      }
      for (const signature of type.getCallSignatures()) {
        signature.parameters.forEach((parameter, index) => {
          const node = parameter.valueDeclaration as ts.ParameterDeclaration;
          add(`(${index})`, checker.getTypeOfSymbol(parameter), checker.isOptionalParameter(node));
        });
        add("()", signature.getReturnType(), false);
      }
    }
    return parts;
  }
}

function isStandard(symbol: ts.Symbol | undefined): boolean {
  return symbol?.declarations?.[0]?.getSourceFile().isDeclarationFile ?? false;
}

function namesOf(parts: ReadonlyMap<string, Part>): string[] {
  return [...parts].map(([name, { isOptional }]) => isOptional ? `${name}?` : name).sort(byText);
}
