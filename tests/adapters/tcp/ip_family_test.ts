import assert from "node:assert/strict";
import { isIP } from "node:net";
import { it } from "node:test";
import { ipFamily } from "../../../src/adapters/tcp/ip_family.ts";

it("ipFamily agrees with net.isIP", () => {
  const parts = ["", "0", "00", "01", "9", "10", "99", "100", "199", "249", "255", "256", "1000"];
  const hosts = [
    ...parts.flatMap((part) => [`${part}.0.0.1`, `10.0.0.${part}`]),
    ...["", "1.2.3", "1.2.3.4.", "1.2.3.4.5", " 1.2.3.4", "1.2.3.4\n", "localhost", "1.2.3.a"],
    ...["::1", "::ffff:1.2.3.4", "1.2.3.4:5", "a:b"],
  ];
  for (const host of hosts) assert.equal(ipFamily(host), isIP(host), host);
});
