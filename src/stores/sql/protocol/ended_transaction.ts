/**
 * Marks a `STREAM_EXPIRED` that a retry would not cure: the leader has ended the transaction on
 * purpose, because it was idle, too long or killed. Drivers pass on only the code and the message,
 * and programs rely on the code. The mark is therefore a phrase at the start of the message.
 *
 * @module
 */

/** Applications match this phrase with their own release of the library, so it must never change. */
export const ENDED_PHRASE = "The leader ended the transaction";

/** Nodes and drivers put the code before the message, and Knex puts the statement before that. */
const ENDED_MESSAGE = new RegExp(`(?:^|STREAM_EXPIRED: )${ENDED_PHRASE}`);

/**
 * True if the error reports a transaction that the leader has ended as idle, too long or killed.
 */
export function isEndedOnPurpose(code: string, message: string): boolean {
  return code === "STREAM_EXPIRED" && ENDED_MESSAGE.test(message);
}
