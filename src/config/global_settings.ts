/**
 * The flags that every command takes.
 *
 * @module
 */
import {
  addressList,
  choice,
  consistency,
  duration,
  optional,
  settings,
  text,
  toggle,
} from "./settings.ts";

/** The settings that every command takes. */
export const globalSettings = settings({
  endpoints: addressList({
    short: "e",
    summary: "Nodes to ask: one is enough, also for writes; the others are discovered",
    defaultText: "127.0.0.1:7238",
    isConfigurable: true,
  }),
  cluster: optional(text({
    placeholder: "NAME",
    summary: "The cluster you mean: nodes of another one are refused",
    isConfigurable: true,
  })),
  output: choice(["text", "json", "table"], {
    short: "o",
    summary: "How results are printed",
    defaultText: "text",
    isConfigurable: true,
  }),
  json: toggle({ summary: "The same as --output json" }),
  field: optional(text({
    placeholder: "PATH",
    summary: "Print one field of the result raw, such as leader.id",
  })),
  timeoutMs: duration({
    flag: "timeout",
    short: "t",
    summary: "Deadline of the whole command",
    defaultText: "5s",
    isConfigurable: true,
  }),
  consistency: consistency({
    summary: "How fresh a read must be",
    defaultText: "linearizable",
    isConfigurable: true,
  }),
  tlsDir: optional(text({
    placeholder: "DIR",
    summary: "Prove who you are and encrypt, with ca.crt, client.crt and client.key in DIR; a " +
      "node with node.crt and node.key",
    isConfigurable: true,
  })),
  tlsCa: optional(text({
    placeholder: "FILE",
    summary: "The certificate authorities to trust; in place of ca.crt",
    isConfigurable: true,
  })),
  tlsCert: optional(text({
    placeholder: "FILE",
    summary: "The certificate to show, with those between it and the authority",
    isConfigurable: true,
  })),
  tlsKey: optional(text({
    placeholder: "FILE",
    summary: "The private key of that certificate",
    isConfigurable: true,
  })),
  config: optional(text({
    placeholder: "FILE",
    summary: "Configuration file (JSON); flags and environment come first",
  })),
  quiet: toggle({
    short: "q",
    summary: "Print no confirmations and no hints: only errors, and what was asked for",
  }),
  verbose: toggle({
    short: "v",
    summary: "Print more on stderr: what was asked, how long it took; alone: the version",
  }),
  color: choice(["auto", "always", "never"], {
    summary: "Colours on a terminal; NO_COLOR and FORCE_COLOR are obeyed",
    defaultText: "auto",
  }),
  yes: toggle({ summary: "Answer yes to every question" }),
  help: toggle({ short: "h", summary: "Show help" }),
});
