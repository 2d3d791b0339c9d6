/**
 * Preloaded into the binary, prints the public built-in modules that it has loaded when it exits.
 * Bun has no list of them, but a heap snapshot shows the objects in its registry of modules.
 */
const { getBuiltinModule } = globalThis.process;

const NODE = { fields: 7, className: 2, address: 5 };
const EDGE = { fields: 4, target: 1, name: 3 };

/** Returns the objects to which the matching objects refer, each with the name of its edge. */
function referencesOf(isSource) {
  const snapshot = getBuiltinModule("bun:jsc").generateHeapSnapshotForDebugging();
  const rowsOf = (list, { fields }) =>
    Array.from(
      { length: list.length / fields },
      (_, at) => list.slice(at * fields, (at + 1) * fields),
    );
  const nodes = new Map(rowsOf(snapshot.nodes, NODE).map((node) => [node[0], node]));
  return rowsOf(snapshot.edges, EDGE)
    .filter(([source]) => isSource(snapshot.nodeClassNames[nodes.get(source)?.[NODE.className]]))
    .map((edge) => ({
      name: snapshot.edgeNames[edge[EDGE.name]],
      address: nodes.get(edge[EDGE.target])[NODE.address],
    }));
}

class AllModules {}

globalThis.process.on("exit", () => {
  const loaded = referencesOf((className) => className === "InternalModuleRegistry");
  globalThis.allModules = new AllModules();
  const names = getBuiltinModule("node:module").builtinModules
    .filter((name) => !/^_|^bun|^(?:sys|undici|ws)$/.test(name));
  for (const name of names) globalThis.allModules[name] = getBuiltinModule(name);
  const found = referencesOf((className) => className === "AllModules")
    .filter(({ name }) => names.includes(name))
    .filter(({ address }) => loaded.some((one) => one.address === address));
  console.error(`built-in modules: ${JSON.stringify(found.map(({ name }) => name).sort())}`);
});
