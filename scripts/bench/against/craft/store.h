// The replicated map. A command consists of the key length (u32), the value length (u32), the key
// and the value. The library requires padding to a multiple of 8 bytes. A snapshot has one command
// per key.
#ifndef STORE_H
#define STORE_H

#include <raft.h>
#include <stdint.h>

struct bytes {
  const char *start;
  uint32_t count;
};

// The state machine callbacks for the library.
struct raft_fsm store_machine(void);

// Returns the size of a command in bytes.
size_t store_command_bytes(struct bytes key, struct bytes value);

// Writes a command to `target`, which must be large enough.
void store_write_command(char *target, struct bytes key, struct bytes value);

// Returns the value of a key, or NULL if the key does not exist.
struct bytes store_get(struct bytes key);

#endif
