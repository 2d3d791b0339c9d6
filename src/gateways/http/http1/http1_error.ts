/**
 * What is wrong with a request, as a status of HTTP says it.
 *
 * @module
 */

/** A request that cannot be read: its client is told, and the connection ends. */
export class Http1Error extends Error {
  /** The class name, stable under minification. */
  override readonly name = "Http1Error";
  /** 400, or what says it closer. */
  readonly status: number;

  /** Creates the error. */
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}
