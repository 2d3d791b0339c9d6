/** Advice for HTTP clients that connect to a node's main port. It must be ASCII. */

export const NOT_AN_HTTP_PORT =
  "This is the main port of a raft node, which does not serve HTTP.\n" +
  "For the HTTP API, start the node with --api HOST:PORT (option api), and use that port.\n" +
  "For the web page and the metrics, use --http HOST:PORT (option monitor).\n";
