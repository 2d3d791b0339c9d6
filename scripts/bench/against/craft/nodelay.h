// The library does not set TCP_NODELAY on peer connections, so Nagle's algorithm delays small
// messages. That would make the comparison unfair.
#ifndef NODELAY_H
#define NODELAY_H

#include <raft/uv.h>

// Sets TCP_NODELAY on all connections of a transport. Supports one transport per process.
void set_nodelay(struct raft_uv_transport *transport);

#endif
