import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  createDiscovery,
  type Discovery,
  isFilePath,
  parseEntries,
} from "../../../src/server/autopilot/discovery.ts";
import { parseAddress } from "../../../src/base/text/parse_address.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import { MEMBERS_MAX } from "../../../src/base/limits.ts";

/** A machine at 10.0.0.2, with DNS records and files that a test can change. */
class Machine {
  names: Record<string, string[]> = {};
  files: Record<string, string> = {};

  discover(source: string, listen = "0.0.0.0:7238", advertise = ""): Discovery {
    const lookUp = (host: string): Promise<readonly string[]> => {
      const found = /^[\d.]+$|:/.test(host) ? [host] : this.names[host];
      return found ? Promise.resolve(found) : Promise.reject(new Error(`No name ${host}`));
    };
    const sourceFor = (to: string) => Promise.resolve(to.startsWith("10.") ? "10.0.0.2" : null);
    return createDiscovery(source, {
      listen: parseAddress(listen),
      advertise: advertise || undefined,
      routes: { lookUp, lookUpOwn: lookUp, sourceFor },
      readText: (path) =>
        path in this.files
          ? Promise.resolve(this.files[path]!)
          : Promise.reject(new Error(`No file ${path}`)),
    });
  }
}

describe("isFilePath", () => {
  it("treats text with a slash as a path, unless it is a URL", () => {
    assert.deepEqual(["./nodes", "/etc/nodes", "C:\\nodes"].map(isFilePath), [true, true, true]);
    assert.deepEqual(["nodes.txt", "a:1,b:2", "http://a:1"].map(isFilePath), [false, false, false]);
  });
});

describe("parseEntries", () => {
  const forms = {
    "commas": "a.example, 10.0.0.2:8000,[fd00::3]",
    "lines with comments": "# prod\na.example # old: b\n\n10.0.0.2:8000\n[fd00::3]\n",
    "Windows line endings": "\uFEFFa.example # first\r\n10.0.0.2:8000\r\n[fd00::3]\r\n",
    "lines that end with a carriage return only": "# prod\ra.example\r10.0.0.2:8000\r[fd00::3]",
    "semicolons and tabs": "a.example;\t10.0.0.2:8000;\u00a0[fd00::3];",
    "semicolons between blanks": "a.example ; 10.0.0.2:8000 [fd00::3]\n",
    "a leading semicolon in a flag": ";a.example;10.0.0.2:8000;[fd00::3]",
    "lines commented out with semicolons":
      "\uFEFF; prod\r\na.example\r\n;10.0.0.9\r\n\t;; b; c\r\n10.0.0.2:8000;[fd00::3]\r\n",
    "phrases after semicolons":
      "a.example ; the first node; keep it\n10.0.0.2:8000\t; was 10.0.0.9\n[fd00::3] ;node 3\n",
    "single words after semicolons":
      "a.example ; primary\n10.0.0.2:8000\t;(backup)\n[fd00::3] ; Zürich\n",
    "cells in quotes": '"a.example"\n"10.0.0.2:8000"\n"[fd00::3]"\n',
    "JSON": '[\n  "a.example",\n  "10.0.0.2:8000",\n  "[fd00::3]"\n]\n',
    "YAML": "---\n- a.example\n- 10.0.0.2:8000\n- '[fd00::3]'\n",
    "mixed case, a final dot and a duplicate": "A.Example.\n10.0.0.2:8000\n[FD00::3]\na.example",
  };
  for (const [name, text] of Object.entries(forms)) {
    it(`reads ${name}`, () => {
      assert.deepEqual(parseEntries(text, 7), ["a.example:7", "10.0.0.2:8000", "[fd00::3]:7"]);
    });
  }

  it("treats a semicolon between short host names as a separator, not as the start of a comment", () => {
    for (const text of ["a ; b ; c\n", "a; b c\n", "a ; b, c\n", "a;\nb;\nc;\n"]) {
      assert.deepEqual(parseEntries(text, 7), ["a:7", "b:7", "c:7"], text);
    }
  });

  it("reads the text after a semicolon as another host if a fully qualified name precedes the semicolon", () => {
    for (const text of ["a.test ; b", "a.test;b\n", "a.test ; b2\n", "a.test ; localhost\n"]) {
      assert.equal(parseEntries(text, 7).length, 2, text);
    }
  });

  it("does not mistake a single IPv6 address for a JSON list", () => {
    assert.deepEqual(parseEntries("[fd00::3]", 7), ["[fd00::3]:7"]);
  });

  const many = Array.from({ length: MEMBERS_MAX + 1 }, (_, at) => `n${at}`).join(",");
  const faults: readonly (readonly [string, RegExp])[] = [
    ["# nobody yet\n", /a list of 0 nodes: expected 1 to 64/],
    ["[]", /a list of 0 nodes/],
    [many, /a list of 65 nodes/],
    ["a\nb,7238\n", /"7238" as an address: a port needs a host, as in HOST:PORT \(line 2\)$/],
    ["a\n\nhttp://b:1", /"http:\/\/b:1" as an address: it is a URL.* \(line 3\)$/],
    ["1=a:1", /"1=a:1" as an address: the host name contains an invalid/],
    ["10.0.0.256", /not an IPv4 address$/],
    ["fd00::3", /needs brackets/],
    ["a,0.0.0.0", /other nodes cannot connect to a wildcard address or to port 0/],
    ["a:0", /other nodes cannot connect to a wildcard address or to port 0/],
  ];
  for (const [text, message] of faults) {
    it(`rejects ${JSON.stringify(text.slice(0, 20))}`, () => {
      assert.throws(() => parseEntries(text, 7), (error) => {
        assert.ok(error instanceof UsageError);
        assert.match(error.message, message);
        return true;
      });
    });
  }
});

describe("Discovery.addresses", () => {
  it("resolves a name on each call, in the listen address's IP family", async () => {
    const machine = new Machine();
    const discovery = machine.discover("all");
    await assert.rejects(discovery.addresses(), /No name all/);
    machine.names["all"] = ["10.0.0.3", "fd00::3", "10.0.0.2"];
    assert.deepEqual(await discovery.addresses(), ["10.0.0.2:7238", "10.0.0.3:7238"]);
    assert.deepEqual(await machine.discover("all:9", "[::]:9").addresses(), ["[fd00::3]:9"]);
  });

  it("keeps the host names of a list and defaults to this node's port", async () => {
    const discovery = new Machine().discover("a,b:1", "0.0.0.0:9");
    assert.deepEqual(await discovery.addresses(), ["a:9", "b:1"]);
  });

  it("rereads a file on each call and fails if it is missing or empty", async () => {
    const machine = new Machine();
    const discovery = machine.discover("./nodes");
    await assert.rejects(discovery.addresses(), /No file/);
    machine.files["./nodes"] = "";
    await assert.rejects(discovery.addresses(), /a list of 0 nodes/);
    machine.files["./nodes"] = "a\n";
    assert.deepEqual(await discovery.addresses(), ["a:7238"]);
  });

  it("suggests writing ./NAME if a name does not resolve but a file with that name exists", async () => {
    const machine = new Machine();
    machine.files["nodes.txt"] = "a\n";
    await assert.rejects(machine.discover("nodes.txt").addresses(), /slash: \.\/nodes\.txt/);
  });
});

describe("Discovery.ownAddress", () => {
  it("is the advertised address if one is set", async () => {
    assert.equal(await new Machine().discover("all", undefined, "me:1").ownAddress("x:2"), "me:1");
  });

  it("is the entry that resolves to this machine and has this node's port", async () => {
    const machine = new Machine();
    machine.names = { all: ["10.0.0.1", "10.0.0.2"], a: ["10.0.0.1"], b: ["10.0.0.2"] };
    assert.equal(await machine.discover("all").ownAddress(null), "10.0.0.2:7238");
    assert.equal(await machine.discover("a,b:1,b").ownAddress(null), "b:7238");
    assert.equal(await machine.discover("a,b", "10.0.0.2:1").ownAddress(null), "b:1");
    assert.equal(await machine.discover("b,10.0.0.2").ownAddress("10.0.0.2:7238"), "10.0.0.2:7238");
  });

  it("accepts a name that resolves to loopback, as Debian's host name does", async () => {
    const machine = new Machine();
    machine.names = { a: ["10.0.0.1"], b: ["127.0.1.1"] };
    assert.equal(await machine.discover("a,b").ownAddress(null), "b:7238");
  });

  it("is null until DNS lists the node, unless the node is already a member or listens on a specific IP address", async () => {
    const machine = new Machine();
    machine.names["all"] = ["10.0.0.1"];
    const discovery = machine.discover("all");
    assert.equal(await discovery.ownAddress(null), null);
    assert.equal(await discovery.ownAddress("b:7238"), "b:7238");
    assert.equal(await discovery.ownAddress("10.0.0.9:7238"), "10.0.0.2:7238");
    assert.equal(await machine.discover("all", "10.0.0.2:1").ownAddress(null), "10.0.0.2:1");
  });
});
