/**
 * Load generators for etcd's API: a lightweight client that leaves the CPU to the servers, and
 * etcd's official Go client.
 *
 * @module
 */
import type { LoadPlan } from "../load_plan.ts";
import { loadProgram } from "../repository.ts";
import { GoProgram } from "./go_program.ts";

export const clientv3Program = new GoProgram({
  name: "clientv3",
  packages: "golang-go golang-etcd-server-dev",
});

export function clientv3Command(plan: LoadPlan): readonly string[] {
  return [clientv3Program.path, JSON.stringify(plan)];
}

/** The command that runs a load with the lightweight client. */
export function etcdLoadCommand(plan: LoadPlan): readonly string[] {
  return [...loadProgram, "etcd", JSON.stringify(plan)];
}
