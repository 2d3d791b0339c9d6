/**
 * Attaches a value to objects, like a WeakMap. A WeakMap with a million keys blocks the event loop
 * whenever it grows. A private field needs no table, and is equally invisible to other code.
 *
 * @module
 */

export interface HiddenField<Value> {
  get(target: object): Value | undefined;
  set(target: object, value: Value): void;
}

/** A subclass adds its private fields to the object that this constructor returns. */
class Identity {
  constructor(target: object) {
    return target;
  }
}

/** Creates a field that attaches a value to any object, like a WeakMap. */
export function hiddenField<Value>(): HiddenField<Value> {
  return class Field extends Identity {
    #value: Value | undefined;

    static get(target: object): Value | undefined {
      return #value in target ? target.#value : undefined;
    }

    static set(target: object, value: Value): void {
      (#value in target ? target : new Field(target)).#value = value;
    }
  };
}
