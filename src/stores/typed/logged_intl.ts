/**
 * Lets `Intl.DateTimeFormat` format the cluster's date in a handler, if the caller passes no date.
 *
 * @module
 */

type FormatDate = (date?: unknown) => unknown;

/**
 * Wraps `format` and `formatToParts`. The wrappers stay installed, because a program can save the
 * function `format`. `loggedTimeMs` returns undefined if the real clock applies.
 */
export function redirectDateTimeFormat(loggedTimeMs: () => number | undefined): void {
  const { prototype } = Intl.DateTimeFormat;
  const withLoggedDate = (real: FormatDate): FormatDate =>
    new Proxy(real, { apply: (_, self, [date = loggedTimeMs()]) => real.call(self, date) });
  const getFormat = Object.getOwnPropertyDescriptor(prototype, "format")!.get!;
  // The getter returns the same function at each call, as the standard requires.
  const formats = new WeakMap<FormatDate, FormatDate>();
  // `Reflect` ignores a frozen prototype.
  Reflect.defineProperty(prototype, "format", {
    get() {
      return formats.getOrInsertComputed(getFormat.call(this), withLoggedDate);
    },
  });
  Reflect.set(prototype, "formatToParts", withLoggedDate(prototype.formatToParts as FormatDate));
}
