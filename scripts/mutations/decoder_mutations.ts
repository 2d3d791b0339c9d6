/**
 * Mutations that make a decoder trust its input. The fuzzer in tests/fuzz must catch them with the
 * number of inputs that the test suite uses.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const decoderMutations: readonly Mutation[] = [
  {
    name: "integer_beyond_range",
    fault: "message validation accepts integers above 2^53 − 1",
    simulator: "decoders",
    file: "src/wire/format/message_check.ts",
    find: "if (high <= INTEGER_HIGH_MAX) return;",
    replace: "return;",
  },
  {
    name: "frame_as_large_as_it_says",
    fault: "the decoder allocates the untrusted length from a frame header",
    simulator: "decoders",
    file: "src/wire/format/frame.ts",
    find: "Math.min(targetBytes, Math.max(ASSEMBLY_BYTES_MIN, 4 * total))",
    replace: "targetBytes",
  },
  {
    name: "any_address_of_certificate",
    fault: "an IP address of invalid length in a certificate crashes the process",
    simulator: "decoders",
    file: "src/adapters/tls/peer_certificate.ts",
    find: "ADDRESS_BYTES.includes(content.length)",
    replace: "true",
  },
  {
    name: "any_message_from_clients",
    fault: "a peer message on a client connection causes an unhandled error",
    simulator: "decoders",
    file: "src/server/node/clients/client_service_connection.ts",
    find: "throw new ProtocolError(\n        `Unexpected",
    replace: "throw new TypeError(\n        `Unexpected",
  },
];
