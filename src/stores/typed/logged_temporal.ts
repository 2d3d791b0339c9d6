/**
 * Makes `Temporal.Now` read its date from `Date.now`, which returns the cluster's date in a handler.
 *
 * @module
 */

type NowFunctions = Omit<typeof Temporal.Now, "timeZoneId">;

function instant(): Temporal.Instant {
  return Temporal.Instant.fromEpochMilliseconds(Date.now());
}

function zonedDateTimeISO(
  zone: Temporal.TimeZoneLike = Temporal.Now.timeZoneId(),
): Temporal.ZonedDateTime {
  return instant().toZonedDateTimeISO(zone);
}

const LOGGED_NOW: NowFunctions = {
  instant,
  zonedDateTimeISO,
  plainDateTimeISO: (zone) => zonedDateTimeISO(zone).toPlainDateTime(),
  plainDateISO: (zone) => zonedDateTimeISO(zone).toPlainDate(),
  plainTimeISO: (zone) => zonedDateTimeISO(zone).toPlainTime(),
};

/** The functions that `LOGGED_NOW` replaces. Null while the real functions are installed. */
let realNow: NowFunctions | null = null;

/** This runs twice for each handler, and `Object.assign` would take ten times as long. */
function install(functions: NowFunctions): void {
  const { Now } = Temporal;
  try {
    Now.instant = functions.instant;
    Now.zonedDateTimeISO = functions.zonedDateTimeISO;
    Now.plainDateTimeISO = functions.plainDateTimeISO;
    Now.plainDateISO = functions.plainDateISO;
    Now.plainTimeISO = functions.plainTimeISO;
  } catch {
    // The functions are read-only. An error would fail the command on this node only.
  }
}

export function replaceTemporalNow(): void {
  // Some builds of Node, such as conda-forge's, have no `Temporal`.
  if (globalThis.Temporal?.Now === undefined) return;
  const { instant, zonedDateTimeISO, plainDateTimeISO, plainDateISO, plainTimeISO } = Temporal.Now;
  realNow = { instant, zonedDateTimeISO, plainDateTimeISO, plainDateISO, plainTimeISO };
  install(LOGGED_NOW);
}

/** Undoes `replaceTemporalNow`, also if that call was interrupted. */
export function restoreTemporalNow(): void {
  if (realNow !== null) install(realNow);
  realNow = null;
}
