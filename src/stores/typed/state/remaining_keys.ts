/**
 * Lists the keys of a stored Map or Set that a handler has not deleted.
 *
 * @module
 */

/** `next` is undefined until the next key has been read from the container. */
interface Link extends IteratorYieldResult<unknown> {
  next?: Link;
}

/**
 * Returns a reusable iterable over the keys of `stored` that are not in `deleted`. Only one
 * iteration visits each deleted key, so a loop that deletes the oldest key takes linear time.
 * `deleted` may grow, but must not shrink.
 */
export function remainingKeys(stored: Iterator<unknown>, deleted: Set<unknown>): Iterable<unknown> {
  const head: Link = { value: null };
  const after = (link: Link): Link => link.next ??= stored.next() as Link;
  return {
    *[Symbol.iterator](): Generator<unknown, void> {
      let link = head;
      for (let next = after(link); !next.done; next = after(link)) {
        if (deleted.has(next.value)) link.next = after(next);
        else yield (link = next).value;
      }
    },
  };
}
