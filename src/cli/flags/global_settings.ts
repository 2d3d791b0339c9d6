/**
 * The global flags, which every CLI command accepts.
 *
 * @module
 */
import {
  addressList,
  choice,
  consistency,
  duration,
  keyFile,
  optional,
  settings,
  text,
  toggle,
} from "./settings.ts";

export const globalSettings = settings({
  endpoints: addressList({
    short: "e",
    summary: "Nodes to connect to. One is enough, even for writes: the client discovers the " +
      "others",
    defaultText: "127.0.0.1:7238",
    isConfigurable: true,
  }),
  cluster: optional(text({
    placeholder: "NAME",
    summary: "Expected cluster name. The client rejects nodes of any other cluster",
    isConfigurable: true,
  })),
  output: choice(["text", "json", "table"], {
    short: "o",
    summary: "Output format",
    defaultText: "text",
    isConfigurable: true,
  }),
  json: toggle({ summary: "Same as --output json" }),
  field: optional(text({
    placeholder: "PATH",
    summary: "Print only this field of the result, without quotes, for example leader.id",
  })),
  timeoutMs: duration({
    flag: "timeout",
    short: "t",
    summary: "Timeout for the whole command",
    defaultText: "5s",
    isConfigurable: true,
  }),
  consistency: consistency({
    summary: "Consistency level of reads. A stale read may return old data",
    defaultText: "linearizable",
    isConfigurable: true,
  }),
  secretFile: optional(keyFile({
    summary: "Enable mutual TLS with the cluster secret in this file, from raft secret new. " +
      "Without a file, the variable RAFT_SECRET can hold the secret itself",
    isConfigurable: true,
  })),
  tlsDir: optional(text({
    placeholder: "DIR",
    summary: "Enable mutual TLS with the files in DIR: ca.crt, plus client.crt and client.key " +
      "for a client, or node.crt and node.key for a node",
    isConfigurable: true,
  })),
  tlsCa: optional(text({
    placeholder: "FILE",
    summary: "Certificate authorities to trust, instead of ca.crt in --tls-dir",
    isConfigurable: true,
  })),
  tlsCert: optional(text({
    placeholder: "FILE",
    summary: "Certificate to present, followed by any intermediate certificates",
    isConfigurable: true,
  })),
  tlsKey: optional(text({
    placeholder: "FILE",
    summary: "Private key for --tls-cert",
    isConfigurable: true,
  })),
  tlsRevoked: optional(text({
    placeholder: "FILE",
    summary: "Revocation list, instead of revoked.txt in --tls-dir or next to --tls-ca",
    isConfigurable: true,
  })),
  config: optional(text({
    placeholder: "FILE",
    summary: "Read settings from this JSON file, or from the file in RAFT_CONFIG. Flags and " +
      "environment variables override the file",
  })),
  quiet: toggle({
    short: "q",
    summary: "Print only requested data, errors, and warnings about missing data or security",
  }),
  verbose: toggle({
    short: "v",
    summary: "Print request details and timing on stderr. Without a command, print the version",
  }),
  color: choice(["auto", "always", "never"], {
    summary: "When to use colours. auto uses them on a terminal, and respects NO_COLOR and " +
      "FORCE_COLOR",
    defaultText: "auto",
  }),
  yes: toggle({ summary: "Answer yes to all confirmation prompts" }),
  help: toggle({ short: "h", summary: "Show help" }),
});
