import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { startSystemHelper } from "../../../../src/cli/host/process/helper_process.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

/** Shell script that writes a message, closes the channel and then creates a marker file. */
const EXIT_SCRIPT = 'printf "last words" >&3; exec 3>&- 4>&-; : > "$0"';

describe("startSystemHelper", () => {
  it("still receives the helper process's output after a write to that process has failed", async () => {
    using directory = temporaryFolder();
    const gone = join(directory.path, "gone");
    const inheritance = { ignoresHangup: false, descriptors: [] };
    const { pipe, ended } = startSystemHelper(["sh", "-c"], [EXIT_SCRIPT, gone], inheritance);
    const received = (async () => {
      let text = "";
      for await (const chunk of pipe.chunks()) text += new TextDecoder().decode(chunk);
      return text;
    })();
    // Block the event loop until the partner has closed the channel.
    while (!existsSync(gone)) spawnSync("sh", ["-c", ":"]);
    pipe.write("nobody hears this");
    assert.equal(await received, "last words");
    pipe.close();
    await ended;
  });
});
