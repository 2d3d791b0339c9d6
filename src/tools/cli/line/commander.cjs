/**
 * Loads `commander` at its first use, because it loads five built-in modules, and many command lines
 * have no flag. This file is CommonJS, because only `require` is both synchronous and understood by
 * bundlers.
 *
 * @module
 */

exports.loadCommander = () => require("commander");
