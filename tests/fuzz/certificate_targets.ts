/**
 * Fuzz targets for peer certificates and certificate files.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { InvalidRequestError } from "../../src/base/errors.ts";
import { readPeerCertificate } from "../../src/adapters/tls/peer_certificate.ts";
import { readPem } from "../../src/wire/security/pem_file.ts";
import { readRevocationList } from "../../src/wire/security/revocation_list.ts";
import type { Target } from "./fuzzer.ts";

/** A certificate for `node-2` with names, addresses and key usages. Its key was discarded. */
const sample = Buffer.from(
  "MIICMDCCAdWgAwIBAgIUA4UPI/TYhPHl6zlM4SqiKrs56R8wCgYIKoZIzj0EAwIwQjENMAsGA1UECgwEcHJv" +
    "ZDEPMA0GA1UECwwGd3JpdGVyMQ8wDQYDVQQLDAZyZWFkZXIxDzANBgNVBAMMBm5vZGUtMjAgFw0yNjEyMjIw" +
    "NjEzMjRaGA8yMTI2MTEyODA2MTMyNFowQjENMAsGA1UECgwEcHJvZDEPMA0GA1UECwwGd3JpdGVyMQ8wDQYD" +
    "VQQLDAZyZWFkZXIxDzANBgNVBAMMBm5vZGUtMjBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABLGdRt8nEnFl" +
    "NdY/bHhTlQ4uQQQ9xjf1iB4xykJMAEchES7bxoNTuOeqhX+s9/FfKK0DtrQSC/i1jltgWydax5WjgaYwgaMw" +
    "HQYDVR0OBBYEFLcU6ekVDtzEEvDNwlkqGusZzae5MB8GA1UdIwQYMBaAFLcU6ekVDtzEEvDNwlkqGusZzae5" +
    "MA8GA1UdEwEB/wQFMAMBAf8wMQYDVR0RBCowKIIObm9kZS0yLmV4YW1wbGWHBAoAAAKHEAAAAAAAAAAAAAAA" +
    "AAAAAAEwHQYDVR0lBBYwFAYIKwYBBQUHAwEGCCsGAQUFBwMCMAoGCCqGSM49BAMCA0kAMEYCIQDRKHeHhEUc" +
    "eRwZN7iROn8JOvf8kDa2peYnNTbFkFsgnwIhALM9KHzt6800I7KHVsVRp6H/TIGFDf8i0Dqi8hl+rXlM",
  "base64",
);

const pem = `-----BEGIN CERTIFICATE-----\n${
  sample.toString("base64")
}\n-----END CERTIFICATE-----\n`;

export const certificateTargets: readonly Target[] = [
  {
    name: "peer-certificate",
    samples: () => [new Uint8Array(sample)],
    read: (raw) =>
      readPeerCertificate({
        raw,
        subject: { CN: "node-2", OU: ["writer"] },
        valid_to: "Nov 28 06:13:24 2126 GMT",
      }),
    refusals: [],
  },
  {
    name: "certificate-file",
    samples: () => [new TextEncoder().encode(pem), new Uint8Array(sample)],
    words: ["-----BEGIN CERTIFICATE-----", "-----END ", "-----BEGIN PRIVATE KEY-----", "\r\n", "="],
    read: (content) => readPem(content, { path: "node.crt", wanted: "certificate" }),
    refusals: [InvalidRequestError],
  },
  {
    name: "revocation-list",
    samples:
      () => [new TextEncoder().encode(`key:${"a".repeat(64)} # web\n${"0".repeat(32)}\nend\n`)],
    words: ["key:", "serial=", "#", "end", "\r\n"],
    read: (content) => readRevocationList(content, "revoked.txt"),
    refusals: [InvalidRequestError],
  },
];
