import assert from "node:assert/strict";
import { it } from "node:test";
import { ProtocolError } from "../../../src/base/errors.ts";
import { sealFrame } from "../../../src/wire/format/frame.ts";
import { peerPeerMessageLayout as layout } from "../../../src/wire/format/generated/layouts.ts";
import { struct, unionMember } from "../../../src/wire/format/struct_codec.ts";
import { buildFramed } from "../../../src/wire/format/struct_writer.ts";
import { decodePeerFrame } from "../../../src/core/transport/peer_codec.ts";

it("rejects the reserved peer message leaderRecord as a protocol error", () => {
  const { tag, write } = unionMember(layout, "leaderRecord", struct({}));
  const frame = buildFramed(layout, (root) => {
    root.uint16(layout.body.tagByte, tag);
    write(root, {});
  });
  sealFrame(frame);
  assert.throws(() => decodePeerFrame(frame), ProtocolError);
});
