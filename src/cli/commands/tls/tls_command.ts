/**
 * The `raft tls` commands, which issue, revoke and check certificates and tokens. The X.509 library is imported
 * lazily, so that other commands do not load it.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import {
  duration,
  hostList,
  integer,
  optional,
  settings,
  type SettingValues,
  text,
  toggle,
} from "../../flags/settings.ts";
import { CLUSTER_DEFAULT } from "../../flags/start_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { HOST_NAME_PREFIX, nodeNamedBy } from "../../../wire/security/node_identity.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { reportChecks } from "../checks/check_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { clientRole, missingRoleError } from "./client_role.ts";
import type { CredentialChecks } from "./credential_checks.ts";
import type { CertificateHolder, IssueOptions, Signer } from "./issued_files.ts";
import { tlsFilesOf } from "../../tls_flags.ts";

const DAY_MS = 86_400_000;

const DIRECTORY_DEFAULT = "tls";

/** The X.509 length limit for the common name and the organization. */
const NAME_CHARACTERS_MAX = 64;

const validity = (days: number) =>
  duration({
    summary: "How long the certificate is valid",
    defaultText: `${days}d`,
    min: DAY_MS / 24,
  });
const renew = toggle({ summary: "Replace the existing certificate with one that expires later" });

const issueSettings = {
  ca: text({
    placeholder: "DIR",
    summary: "The directory that contains ca.crt and ca.key",
    defaultText: DIRECTORY_DEFAULT,
  }),
  out: optional(text({
    placeholder: "DIR",
    summary: "The directory to write to",
    defaultNote: "a subdirectory of --ca, named after the certificate",
  })),
  cluster: optional(text({
    placeholder: "NAME",
    summary: "The cluster name",
    defaultNote: "the cluster name of the CA",
  })),
  valid: validity(365),
  renew,
  newKey: toggle({
    summary: "With --renew: also create a new private key. A revoked key is always replaced",
  }),
};

function checkNameLength(name: string, what: string): void {
  if ([...name].length <= NAME_CHARACTERS_MAX) return;
  throw new UsageError(`Cannot use "${name}" as ${what}: it is too long`, {
    fix: [`use at most ${NAME_CHARACTERS_MAX} characters`],
  });
}

async function issueOptions(
  context: CommandContext,
  { out, valid, renew }: { readonly out: string; readonly valid: number; readonly renew: boolean },
): Promise<IssueOptions> {
  const { clock } = await context.runtime();
  return { out, validMs: valid, renew, nowMs: clock.wallMs() };
}

/** `usage` is the command to suggest for using the certificate, without `--tls-dir`. */
async function issueHolderCertificate(
  context: CommandContext,
  options: SettingValues<typeof issueSettings> & Partial<Signer>,
  { usage, folder, ...holder }: Omit<CertificateHolder, "newKey"> & {
    usage: string;
    folder: string;
  },
): Promise<CommandResult> {
  const { ca, secret = null, out = `${ca}/${folder}`, newKey, cluster } = options;
  const { writeCertificate } = await import("./issued_files.ts");
  const issue = { ...await issueOptions(context, { ...options, out }), ca, secret };
  const result = await writeCertificate(context.host.files, issue, { ...holder, cluster, newKey });
  const use = `use it: ${usage} --tls-dir ${shellQuote(out)}${holder.kind === "node" ? " …" : ""}`;
  return { ...result, notes: [...result.notes ?? [], use] };
}

export const tlsCa = declareCommand({
  name: "tls ca",
  isConfirmationOnly: true,
  summary: "Create a certificate authority (CA) for a cluster",
  description: "Writes ca.crt, which is public, and ca.key. Anyone who has ca.key can issue " +
    "certificates with full access, so keep it on a machine that is not a node.\n\n" +
    "--renew keeps the key, so all issued certificates stay valid. Copy the new ca.crt to all " +
    "nodes and clients before the old one expires.",
  examples: {
    "raft tls ca --cluster prod": "create the CA of cluster prod in the directory tls",
    "raft tls ca --renew": "renew the CA for another ten years",
  },
  options: settings({
    cluster: text({
      placeholder: "NAME",
      summary: "The cluster name",
      defaultText: CLUSTER_DEFAULT,
    }),
    out: text({
      placeholder: "DIR",
      summary: "The directory to write to",
      defaultText: DIRECTORY_DEFAULT,
    }),
    valid: validity(3650),
    renew,
  }),
  async run(context, { options: { cluster, ...options } }) {
    checkNameLength(`${cluster} CA`, "the name of a certificate authority");
    const { writeAuthority } = await import("./issued_files.ts");
    const issue = await issueOptions(context, options);
    const result = await writeAuthority(context.host.files, cluster, issue);
    return { ...result, notes: [`next, for each node: raft tls issue ID --san HOST`] };
  },
});

export const tlsIssue = declareCommand({
  name: "tls issue",
  isConfirmationOnly: true,
  summary: "Issue a certificate for a node",
  description: "Writes a directory for raft start --tls-dir, with ca.crt, node.crt and node.key. " +
    "The certificate is valid only for node ID, at localhost and the hosts in --san. --renew " +
    "keeps the key and all settings that you do not change.\n\n" +
    "For a node that uses --find, see raft tls host.",
  examples: {
    "raft tls issue 1 --san 10.0.0.1,node-1.example":
      "issue node 1's certificate for these two hosts, in tls/node-1",
    "raft tls issue 1 --renew": "renew for another year",
    "raft tls issue 1 --renew --san 10.0.0.7": "renew for the node's new address, 10.0.0.7",
  },
  arguments: settings({
    id: integer({ placeholder: "ID", summary: "The id of the node", min: 1 }),
  }),
  options: settings({
    san: optional(
      hostList({ summary: "Host names and IP addresses at which the node is reached" }),
    ),
    ...issueSettings,
  }),
  run(context, { arguments: { id }, options: { san: hosts, ...options } }) {
    const name = `node-${id}`;
    const usage = `raft start --id ${id}`;
    return issueHolderCertificate(context, options, {
      name,
      kind: "node",
      hosts,
      folder: name,
      usage,
    });
  },
});

export const tlsHost = declareCommand({
  name: "tls host",
  isConfirmationOnly: true,
  summary: "Issue a certificate for a host whose node uses --find",
  description: "Writes a directory for raft start --find --tls-dir. The certificate is valid for " +
    "any node at one of these hosts, and is named after the first host. To renew it with the " +
    "same hosts and key, pass only the first host and --renew.\n\n" +
    "If --find is a list or a file, nodes use the host names as written. If --find is a single " +
    "DNS name, nodes use the IP addresses that it resolves to, so list those addresses here. " +
    "Alternatively, give each node its own name with --advertise, and list both the name and the " +
    "address here.",
  examples: {
    "raft tls host a.example": "issue a certificate for a.example, in tls/host-a.example",
    "raft tls host a.example,10.0.0.1": "also include the host's IP address",
    "raft tls host '*.raft.shop.svc'": "one certificate for all pods of a StatefulSet",
    "raft tls host a.example --renew": "renew for another year",
  },
  arguments: settings({
    hosts: hostList({ summary: "Host names and IP addresses at which the machine is reached" }),
  }),
  options: settings(issueSettings),
  async run(context, { arguments: { hosts }, options }) {
    const name = `${HOST_NAME_PREFIX}${hosts[0]}`;
    checkNameLength(name, "the name of a certificate (derived from the first host)");
    const keepsHosts = options.renew && hosts.length === 1;
    return await issueHolderCertificate(context, options, {
      name,
      kind: "node",
      hosts: keepsHosts ? undefined : hosts,
      folder: name.replace(/[^\w.-]/g, "_"),
      usage: "raft start --find LIST",
    });
  },
});

const clientCa = optional(text({
  placeholder: "DIR",
  summary: "Sign with ca.crt and ca.key in this directory",
  defaultNote: `the cluster secret if one is set, and otherwise ${DIRECTORY_DEFAULT}`,
}));

/** `--ca` overrides the cluster secret. */
async function clientSigner(context: CommandContext, ca: string | undefined): Promise<Signer> {
  if (ca !== undefined) return { ca, secret: null };
  const { readSecret } = await import("../../read_secret.ts");
  return { ca: DIRECTORY_DEFAULT, secret: await readSecret(context) };
}

function checkClientName(name: string): void {
  checkNameLength(name, "the name of a client");
  const id = nodeNamedBy({ commonName: name });
  if (id !== null) {
    throw new UsageError(
      `Cannot use "${name}" as the name of a client: it is reserved for a node`,
      {
        fix: [
          `to issue the node's certificate: raft tls issue ${id}`,
          "for a client on that machine, choose another name",
        ],
      },
    );
  }
}

export const tlsClient = declareCommand({
  name: "tls client",
  isConfirmationOnly: true,
  summary: "Issue a certificate for a client",
  description: "Writes a directory for --tls-dir, with ca.crt, client.crt and client.key. NAME " +
    "identifies the client in access rules and logs. A reader can read, a writer can also write, " +
    "and an operator can do everything. --renew keeps the role and the key.",
  examples: {
    "raft tls client alice --role operator": "issue a certificate with full access, in tls/alice",
    "raft get greeting --tls-dir tls/alice": "use the certificate",
  },
  arguments: settings({ name: text({ placeholder: "NAME", summary: "The name of the client" }) }),
  options: settings({
    role: clientRole,
    ...issueSettings,
    ca: clientCa,
  }),
  async run(context, { arguments: { name }, options }) {
    const { out, role } = options;
    if (role === undefined && !options.renew) throw missingRoleError();
    checkClientName(name);
    const { roleOf } = await import("../../../server/node/clients/caller.ts");
    if (role !== undefined && roleOf({ commonName: name, units: [role] }) !== role) {
      throw new UsageError(`Cannot issue a certificate named "${name}" with the role ${role}`, {
        fix: [`choose another name, because this name itself grants the role ${name}`],
      });
    }
    const isFileName = /^[^/\\]+$/.test(name) && !/^\.\.?$/.test(name);
    if (out === undefined && !isFileName) {
      throw new UsageError(`Cannot use "${name}" as a directory name`, { fix: ["add --out DIR"] });
    }
    const usage = "raft status";
    const signer = await clientSigner(context, options.ca);
    return await issueHolderCertificate(context, { ...options, ...signer }, {
      name,
      kind: "client",
      role,
      folder: name,
      usage,
    });
  },
});

export const tlsToken = declareCommand({
  name: "tls token",
  summary: "Issue a bearer token for the HTTP API",
  description: "Prints a token that nodes accept over HTTPS in place of a client certificate. " +
    "NAME and the role have the same meaning as for raft tls client. The token is not stored. To " +
    "revoke it, pass the token or its id to raft tls revoke.",
  examples: {
    "raft tls token ci --role writer": "issue a token that can read and write for 30 days",
    "raft tls token web --role reader --valid 1h": "issue a token that can read for one hour",
  },
  arguments: settings({ name: text({ placeholder: "NAME", summary: "The name of the client" }) }),
  options: settings({
    role: clientRole,
    ca: clientCa,
    cluster: optional(text({
      placeholder: "NAME",
      summary: "The cluster that accepts the token",
      defaultNote: `with a secret, RAFT_CLUSTER or ${CLUSTER_DEFAULT}; otherwise that of the CA`,
    })),
    valid: duration({ summary: "How long the token is valid", defaultText: "30d", min: 1_000 }),
  }),
  async run(context, { arguments: { name }, options: { ca, cluster, role, valid } }) {
    if (role === undefined) throw missingRoleError();
    checkClientName(name);
    if (name === "") {
      throw new UsageError("The name is empty", { fix: ["raft tls token NAME --role ROLE"] });
    }
    const { issueToken } = await import("./issue_token.ts");
    const signer = await clientSigner(context, ca);
    return await issueToken(context, { name, role, ...signer, cluster, validMs: valid });
  },
});

export const tlsRevoke = declareCommand({
  name: "tls revoke",
  isConfirmationOnly: true,
  summary: "Revoke a certificate or a token on every node",
  description: "Run it as an operator. Every node then rejects the credential, and all other " +
    "certificates for the same key. ID is the id that was printed when the credential was " +
    "issued. A serial number of 32 or 40 hexadecimal digits revokes only that one " +
    "certificate.\n\n" +
    "If the directory --ca exists, the command also updates revoked.txt in it and in the " +
    "directories below it. Without credentials and --endpoints, it updates only those files. " +
    "They take effect after you copy one to a node.",
  examples: {
    "raft tls revoke tls/web": "revoke the certificate of the client web",
    "raft tls revoke ci.token": "revoke the token in this file",
    "raft tls revoke 6f1c0b0e5d2a4c7f9e8b3a1d0c5f7e42": "revoke a token by its id",
    "raft tls revoke --undo tls/web": "accept the certificate again",
  },
  arguments: settings({
    what: text({
      placeholder: "FILE|DIR|ID",
      summary: "A certificate file or its directory, a token file, an id, or - for standard input",
    }),
  }),
  options: settings({
    undo: toggle({ summary: "Accept the credential again" }),
    ca: text({
      placeholder: "DIR",
      summary: "The directory that keeps revoked.txt. It needs no ca.key",
      defaultText: DIRECTORY_DEFAULT,
    }),
  }),
  async run(context, { arguments: { what }, options: { ca, undo } }) {
    const { findCredential } = await import("./revoked_credential.ts");
    const { revoke, undoRevocation } = await import("./revoke_credential.ts");
    const credential = await findCredential(context, { what, ca });
    return await (undo ? undoRevocation : revoke)(context, { credential, ca });
  },
});

export const tlsRevoked = declareCommand({
  name: "tls revoked",
  summary: "List the revoked certificates and tokens",
  description:
    "Prints the cluster's revocation list, oldest first. Only an operator may read it. " +
    "The source of an entry is command for raft tls revoke, or file for a node's revoked.txt.",
  examples: { "raft tls revoked": "list the ids, for raft tls revoke --undo" },
  async run(context) {
    const { listRevocations } = await import("./revoke_credential.ts");
    return await listRevocations(context);
  },
});

/** Tries `target` as a directory, a file and a node address, in that order. */
async function checkTarget(
  context: CommandContext,
  checks: CredentialChecks,
  target: string | undefined,
): Promise<void> {
  const named = tlsFilesOf(context.globals);
  if (target === undefined && named !== undefined) return await checks.checkFlags(named);
  const path = target ?? DIRECTORY_DEFAULT;
  try {
    return await checks.checkDirectory(path);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    if (error.code === "ENOTDIR") return await checks.checkFile(path);
    const address = error.code === "ENOENT" ? splitAddress(path) : null;
    if (address === null) {
      throw new CommandFailure(`Cannot find "${path}"`, {
        exit: ExitCode.notFound,
        why: [error.message],
        fix: [
          "pass the directory to check: raft tls check DIR",
          "or create certificates: raft tls ca",
        ],
        cause: error,
      });
    }
    await checks.checkServer(address, { name: "node", files: named });
  }
}

export const tlsCheck = declareCommand({
  name: "tls check",
  summary: "Check certificates: names, role, key, authorities, days left",
  description: "Checks the TLS directory of a node or client, a single file, or the certificate " +
    "that a running node presents. The certificates can come from any CA.\n\n" +
    "Each check reports ok, warning or problem, with a fix. The exit code is 8 if a peer would " +
    "reject the certificate, 9 if a file is unusable, and 3 if a file is missing.",
  examples: {
    "raft tls check tls/node-1": "check the files before starting the node",
    "raft tls check 10.0.0.1:7238 --tls-dir tls/alice": "check a running node against your ca.crt",
  },
  arguments: settings({
    what: optional(text({
      placeholder: "DIR|FILE|HOST:PORT",
      summary: "The directory, file or node to check",
      defaultNote: "--tls-dir, or tls",
    })),
  }),
  async run(context, { arguments: { what } }) {
    const { clock } = await context.runtime();
    const { CredentialChecks } = await import("./credential_checks.ts");
    const checks = new CredentialChecks(context, clock.wallMs());
    await checkTarget(context, checks, what);
    return reportChecks(checks.results, context.style);
  },
});
