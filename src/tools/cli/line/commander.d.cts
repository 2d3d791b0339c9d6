/**
 * The types of commander.cjs.
 *
 * @module
 */
export function loadCommander(): typeof import("commander");
