/**
 * `raft learn`: writes the interactive Raft tutorial to an HTML file.
 *
 * @module
 */
import { optional, settings, text, toggle } from "../flags/settings.ts";
import { declareCommand } from "../command.ts";

const FILE = "raft-learn.html";

export const learn = declareCommand({
  name: "learn",
  isConfirmationOnly: true,
  summary: "Write a web page that teaches Raft",
  description: "The page has five lessons on a simulated cluster, in which you can kill nodes, " +
    "partition the network and rewind time. It needs no server. Its links to a moment in the " +
    "simulation work for other people only if you publish the file. Every node started with " +
    "--http serves the same page at /learn.",
  examples: {
    "raft learn": "write raft-learn.html, to open in a browser",
    "raft learn - > /var/www/html/raft.html": "publish the page, so that its links can be shared",
  },
  arguments: settings({
    file: optional(text({
      placeholder: "FILE",
      summary: `The file to write (default ${FILE}); - is standard output`,
    })),
  }),
  options: settings({ overwrite: toggle({ summary: "Replace the file if it exists" }) }),
  async run(context, { arguments: { file = FILE }, options: { overwrite } }) {
    const { page } = await import("../../server/pages/generated/learn_page.ts");
    const document = { file };
    if (file === "-") {
      await context.host.standardOutput.write(page);
      return { document, isPrinted: true };
    }
    const { checkFree } = await import("../../server/backup/destination/saved_file.ts");
    await checkFree(await context.runtime(), { path: file, overwrite });
    await context.host.files.replace(file, page);
    return {
      document,
      text: `wrote ${file}: open it in a browser`,
      notes: [
        "to publish the page, copy the file to any web server; links copied from the published " +
        "page also work for other people",
      ],
    };
  },
});
