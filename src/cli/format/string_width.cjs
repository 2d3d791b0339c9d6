/**
 * Loads `string-width` at its first use, because loading its Unicode tables slows down startup. This
 * file is CommonJS, because only `require` is both synchronous and understood by bundlers.
 *
 * @module
 */

/** @type {((text: string) => number) | undefined} */
let measure;

/** @param {string} text */
exports.stringWidth = (text) => (measure ??= require("string-width").default)(text);
