/**
 * Keeps the user's input and position while another view is open. A reload discards them.
 *
 * @module
 */
import { useState } from "preact/hooks";

const valuesByName = new Map<string, unknown>();

/** Like `useState`, but the value belongs to `name` and outlives the component. */
export function useRemembered<Value>(
  name: string,
  initial: Value,
): [Value, (value: Value) => void] {
  const [, render] = useState({});
  const setValue = (value: Value): void => {
    valuesByName.set(name, value);
    render({});
  };
  return [valuesByName.has(name) ? valuesByName.get(name) as Value : initial, setValue];
}
