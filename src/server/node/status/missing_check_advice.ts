/** The impact of each missing safety check, and its causes with their remedies. */

export const NO_USER_CHECK =
  "the check of a client's user is missing, so every user of this machine " +
  "can connect";
export const NO_WATCH =
  "the watch for lost SQL pages is missing, so only the next sync detects a " +
  "failed disk write";

export const ALLOW_FFI = "the runtime forbids it: start Deno with --allow-ffi --allow-sys, or " +
  "Node without --no-experimental-ffi";
export const USE_SECRET =
  "the kernel does not report that user: start the node with a secret (raft " +
  "secret new, RAFT_SECRET, option tls)";
