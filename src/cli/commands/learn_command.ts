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
  description: "The page runs a simulated cluster with the same rules as a real one. You can " +
    "kill nodes, partition the network, write keys and rewind time. There are five lessons, " +
    "each with an exercise. The file needs no server and no network. Every node started with " +
    "--http serves the same page at /learn.\n\nTo publish the page, copy the file to any web " +
    "server, under any name. The page can create a link to a moment in the simulation. Such a " +
    "link contains the page's own address, so other people can open it only if the page is " +
    "published.\n\nAn existing file is replaced only with --overwrite. If FILE is -, the page " +
    "is written to standard output.",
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
