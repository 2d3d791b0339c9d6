/**
 * The `raft secret` commands.
 *
 * @module
 */
import { shellQuote } from "../../base/text/shell_quote.ts";
import { keyFile, optional, settings } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { newSecret } from "../../wire/security/cluster_secret.ts";
import { declareCommand } from "../command.ts";
import { createKeyFile } from "../key_file_writer.ts";
import { readSecret } from "../read_secret.ts";

export const secretNew = declareCommand({
  name: "secret new",
  summary: "Create the secret that secures a cluster",
  description: "Prints a new secret, or writes it to a new file that only the owner can read. " +
    "Give it to every node and operator of one cluster, in RAFT_SECRET or with --secret-file. It " +
    "grants full access, so give applications a credential from raft tls token or raft tls " +
    "client instead.",
  examples: {
    "raft secret new": "print a secret for RAFT_SECRET",
    "raft secret new raft.secret": "create a file for --secret-file",
  },
  arguments: settings({
    file: optional(keyFile({ summary: "The file to create", defaultNote: "standard output" })),
  }),
  async run(context, { arguments: { file = "-" } }) {
    const secret = newSecret();
    if (file === "-") return { document: { secret }, text: `${secret}\n` };
    const { files } = await context.runtime();
    const why = "a cluster may depend on the secret in that file";
    await createKeyFile(files, file, { text: `${secret}\n`, why });
    return {
      document: { file },
      text: `created the cluster secret: ${file}`,
      notes: [`start every node with --secret-file ${shellQuote(file)}`],
    };
  },
});

export const secretCa = declareCommand({
  name: "secret ca",
  summary: "Print the public CA certificate of the cluster secret",
  description: "Programs such as curl, etcdctl and libSQL drivers need this certificate to " +
    "verify a node. It grants no access. During a rotation, the command prints one certificate " +
    "for each listed secret.",
  examples: { "raft secret ca > ca.crt": "save the certificate for curl --cacert" },
  async run(context) {
    const secret = await readSecret(context);
    if (secret !== null) return { document: { ca: secret.ca }, text: secret.ca };
    throw new UsageError("Cannot print the CA certificate: no cluster secret is set", {
      fix: ["set RAFT_SECRET, or add --secret-file FILE"],
    });
  },
});
