/**
 * The rules for holds (`holdFormat`, `holdVersion`), the options with which a member postpones an
 * upgrade. A hold is not stored. A member declares it in its handshake, and it ends when that
 * member is removed. An upgrade cannot be undone, so no automatic step may remove the last member
 * that holds it back.
 *
 * @module
 */
import type { Capabilities } from "../../../core/consensus/input.ts";
import { type Configuration, MACHINE_VERSION_MIN, machineVersionOf } from "../../../base/types.ts";
import { declarationOf } from "../options/derived_options.ts";
import { ignoredFormatHoldAdvice, ignoredVersionHoldAdvice } from "./hold_advice.ts";
import type { LogFields } from "../../../base/logger.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { NodeOptions } from "../options/node_options.ts";

type Declaration = Omit<Capabilities, "instanceId">;

export interface HoldFacts {
  readonly isWitness: boolean;
  /** From the member's last handshake with this process. Null if there was none. */
  readonly declared: Declaration | null;
}

interface UpgradeRule {
  /** Returns true if the member supports a newer format or version than the cluster uses. */
  isNewer(declared: Declaration, configuration: Configuration): boolean;
  isHeld(declared: Declaration): boolean;
  readonly appliesToWitness: boolean;
}

const FORMAT: UpgradeRule = {
  isNewer: ({ formatMax }, { format }) => formatMax > format,
  isHeld: ({ holdsFormat }) => holdsFormat,
  appliesToWitness: true,
};

const VERSION: UpgradeRule = {
  isNewer: ({ machineVersions }, configuration) =>
    (machineVersions?.newest ?? MACHINE_VERSION_MIN) > machineVersionOf(configuration),
  isHeld: ({ holdsVersion }) => holdsVersion === true,
  appliesToWitness: false,
};

type Deps = Dependencies<"logger" | "options" | "afterApplied">;

export function isHoldingUpgrade(options: NodeOptions, configuration: Configuration): boolean {
  return [FORMAT, VERSION].some((upgrade) => holds(upgrade, declarationOf(options), configuration));
}

/**
 * Returns true if removing an unreachable member could unblock an upgrade. A member whose
 * declaration is unknown is assumed to have a hold if a reachable member supports an upgrade. The
 * removal is safe if a reachable member holds back the same upgrade.
 */
export function removalMayUnblockUpgrade(
  member: HoldFacts,
  reachable: readonly HoldFacts[],
  configuration: Configuration,
): boolean {
  return [FORMAT, VERSION].some((upgrade) => {
    const applies = ({ isWitness }: HoldFacts): boolean => upgrade.appliesToWitness || !isWitness;
    const others = reachable.filter(applies).flatMap(({ declared }) => declared ?? []);
    if (!applies(member) || others.some((one) => holds(upgrade, one, configuration))) return false;
    return member.declared === null
      ? others.some((one) => upgrade.isNewer(one, configuration))
      : holds(upgrade, member.declared, configuration);
  });
}

/** Warns once about each hold option of this node that has no effect. */
export function warnIgnoredHolds(deps: Deps, { consensus }: DriverLoop): void {
  const { options, logger, afterApplied } = deps;
  const declared = declarationOf(options);
  const pending = new Set([FORMAT, VERSION].filter((upgrade) => upgrade.isHeld(declared)));
  const warn = (advice: LogFields): void => {
    const fields = { event: "hold_ignored", ...advice };
    logger.warn("A flag that should block an upgrade has no effect", fields);
  };
  // A node that is catching up learns the current format and version from later entries.
  const check = (): void => {
    const { configuration } = consensus;
    for (const upgrade of pending) {
      if (upgrade.isNewer(declared, configuration)) continue;
      pending.delete(upgrade);
      const advice = upgrade === FORMAT
        ? ignoredFormatHoldAdvice(configuration.format)
        : ignoredVersionHoldAdvice(declared.machineVersions?.newest ?? null);
      warn({ ...advice });
    }
    if (pending.size === 0) afterApplied.delete(check);
  };
  afterApplied.add(check);
  check();
}

function holds(rule: UpgradeRule, declared: Declaration, configuration: Configuration): boolean {
  return rule.isHeld(declared) && rule.isNewer(declared, configuration);
}
