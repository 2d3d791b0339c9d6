/** Advice for a user who passes the data files of etcd. */
import { cliOnlyAdvice, type Words } from "../../../base/advice.ts";

const FROM_ETCD_COPY = "copy the directory that holds member/ to COPY, then " +
  "etcd --data-dir COPY --force-new-cluster, and raft import --from-etcd 127.0.0.1:2379";

export const ETCD_DIRECTORY_FIX: readonly Words[] = [
  cliOnlyAdvice("import the keys while that etcd is running", "raft import --from-etcd HOST:PORT"),
  cliOnlyAdvice("or, if that etcd is stopped", FROM_ETCD_COPY),
];

/** Unlike a snapshot, a member's database has no checksum and may lack the latest writes. */
export const ETCD_DATABASE_FIX: readonly string[] = [
  "if the file is a snapshot: etcdutl snapshot restore FILE --data-dir DIR, then " +
  "etcd --data-dir DIR, and raft import --from-etcd 127.0.0.1:2379",
  `if it is member/snap/db of a data directory: ${FROM_ETCD_COPY}`,
];
