/**
 * One foreign function interface (FFI) over `bun:ffi`, `node:ffi` and `Deno.dlopen`.
 *
 * Every integer is a JavaScript number, including addresses and 64-bit sizes. Nothing that this
 * module creates is ever freed. A process can lack FFI, for example on Deno without `--allow-ffi`,
 * or under Node's permission model. The functions that load something then return null.
 *
 * @module
 */
import { vm } from "../base/runtime/lazy_builtins.ts";

/** `i64` is also the type of an address or a size. */
export type IntegerType = "i32" | "u32" | "i64";

/** `bytes` takes a Uint8Array, and passes its address. */
export type ArgumentType = IntegerType | "bytes";

export type ForeignFunction = (...args: (number | Uint8Array)[]) => number;

export interface Signature<Argument extends ArgumentType = ArgumentType> {
  readonly args: readonly Argument[];
  readonly result: IntegerType;
}

export interface Foreign {
  /** Returns a function of a shared library. Throws if either is missing. */
  functionIn(library: string, name: string, signature: Signature): ForeignFunction;
  /**
   * Returns the C function at an address. Deno panics if the result is called while `node:sqlite`
   * opens a database. The results of `functionIn` are safe there.
   */
  functionAt(address: number, signature: Signature): ForeignFunction;
  /** Returns the address of a C function that calls `body`, which must not throw. */
  callback(signature: Signature<IntegerType>, body: (...args: number[]) => number): number;
  /** Create `bytes` from an ArrayBuffer, because the engine can move other small arrays. */
  addressOf(bytes: Uint8Array): number;
  /** Returns native memory without copying it. */
  memoryAt(address: number, length: number): ArrayBuffer;
}

/** The names of the C library. Linux has glibc or musl. */
const C_LIBRARIES: Partial<Record<string, readonly string[]>> = {
  linux: ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1"],
  darwin: ["libSystem.B.dylib"],
};

/** Undefined before the first use. */
let foreign: Foreign | null | undefined;

const cFunctions = new Map<string, ForeignFunction | null>();

/** The garbage collector would close these libraries and callbacks. */
const retained: unknown[] = [];

/** Returns null if this process may not use FFI. */
export function loadForeign(): Foreign | null {
  if (foreign !== undefined) return foreign;
  const { Bun, Deno } = globalThis as { Bun?: unknown; Deno?: DenoFfi };
  try {
    foreign = Deno !== undefined ? onDeno(Deno) : Bun !== undefined ? onBun() : onNode();
  } catch {
    foreign = null;
  }
  return foreign;
}

/** Returns a function of the C library, or null if it is not available. The result is cached. */
export function loadFunction(
  name: string,
  args: readonly ArgumentType[],
  result: IntegerType = "i32",
): ForeignFunction | null {
  const key = `${result} ${name}(${args})`;
  if (!cFunctions.has(key)) cFunctions.set(key, findFunction(name, { args, result }));
  return cFunctions.get(key)!;
}

function findFunction(name: string, signature: Signature): ForeignFunction | null {
  for (const library of C_LIBRARIES[globalThis.process.platform] ?? []) {
    try {
      return loadForeign()?.functionIn(library, name, signature) ?? null;
    } catch {
      // Try the next library.
    }
  }
  return null;
}

/**
 * Returns a live view of this thread's `errno`, or null if it is not available. Create the view
 * before the call that it describes, because other code can overwrite `errno`.
 */
export function loadErrno(): Int32Array | null {
  const name = globalThis.process.platform === "darwin" ? "__error" : "__errno_location";
  const locate = loadFunction(name, [], "i64");
  return locate && new Int32Array(loadForeign()!.memoryAt(locate(), Int32Array.BYTES_PER_ELEMENT));
}

function retain<Value>(value: Value): Value {
  retained.push(value);
  return value;
}

/** A function as the runtime passes it, with a bigint for each `i64` on Node and Deno. */
type RawFunction = (...args: never[]) => unknown;

/** Wraps `call`, so that `before` converts its `i64` arguments, and `after` an `i64` result. */
function converting(
  call: RawFunction,
  { args, result }: Signature,
  before: (value: never) => unknown,
  after: (value: never) => unknown,
): ForeignFunction {
  const wideIndexes = [...args.keys()].filter((index) => args[index] === "i64");
  return (...values: unknown[]) => {
    for (const index of wideIndexes) values[index] = before(values[index] as never);
    const returned = call(...values as never[]);
    return (result === "i64" ? after(returned as never) : returned) as number;
  };
}

function withNumbers(call: RawFunction, signature: Signature): ForeignFunction {
  return converting(call, signature, BigInt, Number);
}

function withBigints(body: RawFunction, signature: Signature): RawFunction {
  return converting(body, signature, Number, BigInt);
}

// The three APIs are declared here, so that this file type-checks on every runtime.

interface BunFfi {
  dlopen(library: string, symbols: object): { symbols: Record<string, ForeignFunction> };
  CFunction(declaration: object): ForeignFunction;
  JSCallback: new (body: RawFunction, declaration: object) => { ptr: number };
  ptr(bytes: Uint8Array): number;
  toArrayBuffer(address: number, offset: number, length: number): ArrayBuffer;
}

function onBun(): Foreign {
  // Avoid `import`, because bundlers cannot resolve this module.
  const ffi = globalThis.process.getBuiltinModule("bun:ffi") as BunFfi;
  const types = { i32: "i32", u32: "u32", i64: "i64_fast", bytes: "ptr" };
  const declare = ({ args, result }: Signature): object => ({
    args: args.map((type) => types[type]),
    returns: types[result],
  });
  return {
    functionIn: (library, name, signature) =>
      retain(ffi.dlopen(library, { [name]: declare(signature) })).symbols[name]!,
    functionAt: (address, signature) => ffi.CFunction({ ptr: address, ...declare(signature) }),
    callback: (signature, body) => retain(new ffi.JSCallback(body, declare(signature))).ptr,
    addressOf: (bytes) => ffi.ptr(bytes),
    memoryAt: (address, length) => ffi.toArrayBuffer(address, 0, length),
  };
}

interface NodeFfi {
  DynamicLibrary: new (library: string | null) => {
    getFunction(name: string, declaration: object): RawFunction;
    toFunction(address: bigint, declaration: object): RawFunction;
    registerCallback(declaration: object, body: RawFunction): bigint;
  };
  getRawPointer(bytes: Uint8Array): bigint;
  toArrayBuffer(address: bigint, length: number, copy: boolean): ArrayBuffer;
}

/** Throws if FFI is switched off or forbidden. */
function onNode(): Foreign {
  const ffi = loadNodeFfi();
  const program = retain(new ffi.DynamicLibrary(null));
  const declare = ({ args, result }: Signature): object => ({
    arguments: args.map((type) => type === "bytes" ? "buffer" : type),
    return: result,
  });
  return {
    functionIn(library, name, signature) {
      const opened = retain(new ffi.DynamicLibrary(library));
      return withNumbers(opened.getFunction(name, declare(signature)), signature);
    },
    functionAt: (address, signature) =>
      withNumbers(program.toFunction(BigInt(address), declare(signature)), signature),
    callback: (signature, body) =>
      Number(program.registerCallback(declare(signature), withBigints(body, signature))),
    addressOf: (bytes) => Number(ffi.getRawPointer(bytes)),
    memoryAt: (address, length) => ffi.toArrayBuffer(BigInt(address), length, false),
  };
}

/** Loads `node:ffi` without its `ExperimentalWarning`. No other code runs in the meantime. */
function loadNodeFfi(): NodeFfi {
  // Node warns through the real `process`, and Jest gives its tests a copy.
  const process: typeof globalThis.process = vm.runInThisContext("process");
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule("node:ffi") as unknown as NodeFfi;
  } finally {
    process.emitWarning = emitWarning;
  }
}

interface DenoFfi {
  permissions: { querySync(permission: { name: "ffi" }): { state: string; partial: boolean } };
  dlopen(library: string, symbols: object): { symbols: Record<string, RawFunction> };
  UnsafeFnPointer: new (pointer: unknown, declaration: object) => { call: RawFunction };
  UnsafeCallback: new (declaration: object, body: RawFunction) => { pointer: unknown };
  UnsafePointer: {
    create(address: bigint): unknown;
    of(bytes: Uint8Array): unknown;
    value(pointer: unknown): bigint;
  };
  UnsafePointerView: { getArrayBuffer(pointer: unknown, length: number): ArrayBuffer };
}

function onDeno(ffi: DenoFfi): Foreign | null {
  // Without this query, Deno would prompt for the permission.
  const { state, partial } = ffi.permissions.querySync({ name: "ffi" });
  // After any `--deny-ffi`, Deno refuses every use of a pointer.
  if (state !== "granted" || partial) return null;
  const declare = ({ args, result }: Signature): object => ({
    parameters: args.map((type) => type === "bytes" ? "buffer" : type),
    result,
  });
  const toPointer = (address: number): unknown => ffi.UnsafePointer.create(BigInt(address));
  const toAddress = (pointer: unknown): number => Number(ffi.UnsafePointer.value(pointer));
  return {
    functionIn(library, name, signature) {
      const { symbols } = retain(ffi.dlopen(library, { [name]: declare(signature) }));
      return withNumbers(symbols[name]!, signature);
    },
    functionAt(address, signature) {
      const target = new ffi.UnsafeFnPointer(toPointer(address), declare(signature));
      return withNumbers(target.call.bind(target), signature);
    },
    callback(signature, body) {
      const callback = new ffi.UnsafeCallback(declare(signature), withBigints(body, signature));
      return toAddress(retain(callback).pointer);
    },
    addressOf: (bytes) => toAddress(ffi.UnsafePointer.of(bytes)),
    memoryAt: (address, length) => ffi.UnsafePointerView.getArrayBuffer(toPointer(address), length),
  };
}
