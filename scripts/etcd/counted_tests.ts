/**
 * These etcd tests expect the revision to grow by exactly one per change. Our revisions are log
 * indexes, so the harness renumbers them for these tests.
 */
export const countedTests: ReadonlySet<string> = new Set([
  "TestKVDelete",
  "TestKVRange",
  "TestMirrorSync",
  "TestNamespaceWatch",
  "TestV3RangeRequest",
  "TestV3TxnInvalidRange",
  "TestV3TxnRangeCompare",
  "TestV3TxnRevision",
  "TestV3WatchCurrentPutOverlap",
  "TestV3WatchEmptyKey",
  "TestV3WatchFromCurrentRevision",
  "TestV3WatchMultipleEventsPutUnsynced",
  "TestV3WatchMultipleEventsTxnSynced",
  "TestV3WatchMultipleEventsTxnUnsynced",
  "TestV3WatchMultipleStreamsSynced",
  "TestV3WatchMultipleStreamsUnsynced",
  "TestV3WatchWithFilter",
  "TestWatchRequestProgress",
  "TestWatchWithProgressNotify",
  "TestWatchWithProgressNotifyNoEvent",
]);
