import assert from "node:assert/strict";
import { it } from "node:test";
import { notifyServiceManager } from "../../../../src/cli/host/process/service_manager.ts";
import { NotifySocket } from "../../../e2e/kit/notify_socket.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";
import { needsLinux } from "../../../kit/tools.ts";

it("notifies the service manager without another program", { skip: needsLinux() }, async () => {
  using folder = temporaryFolder();
  const socket = await NotifySocket.bind(`${folder.path}/notify`);
  notifyServiceManager(socket.path, "READY=1\nSTATUS=serving");
  assert.equal(await socket.next().finally(() => socket.close()), "READY=1\nSTATUS=serving");
});
