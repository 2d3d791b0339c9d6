/**
 * The load generators for servers that speak etcd's API: by a client that costs little, so that the
 * servers are what is measured, and by etcd's own.
 *
 * @module
 */
import type { LoadPlan } from "../load_plan.ts";
import { loadProgram } from "../repository.ts";
import { GoProgram } from "./go_program.ts";

/** The load generator on etcd's own client. */
export const clientv3Program = new GoProgram({
  name: "clientv3",
  packages: "golang-go golang-etcd-server-dev",
});

/** The command that puts a load on a server by it. */
export function clientv3Command(plan: LoadPlan): readonly string[] {
  return [clientv3Program.path, JSON.stringify(plan)];
}

/** The command that does so by the light client. */
export function etcdLoadCommand(plan: LoadPlan): readonly string[] {
  return [...loadProgram, "etcd", JSON.stringify(plan)];
}
