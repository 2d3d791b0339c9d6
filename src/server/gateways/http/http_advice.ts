/** Advice for HTTP clients of any port. */

export const HOST_FIX =
  "use the node's IP address, or allow the name with --api-allow-host (option allowedHosts)";
