/**
 * The cases in which a check accepts what would otherwise be a violation. The summary counts each by name.
 */

/** By the name of an exemption, whether it applies. */
export type Conditions = Readonly<Record<string, boolean>>;

export class Exemptions {
  /** By `exempt.NAME`. */
  readonly seen: Record<string, number> = {};

  /**
   * Returns whether one of the named conditions holds, and counts the first that does. Ask only after finding
   * a breach, so that the count says how often the exemption was needed.
   *
   * Compute each condition from the simulated world or from stored facts. A reason that swarmd states is what
   * the check has to verify, so it proves nothing.
   */
  apply(conditions: Conditions): boolean {
    const name = Object.keys(conditions).find((one) => conditions[one]);
    if (name === undefined) return false;
    this.seen[`exempt.${name}`] = (this.seen[`exempt.${name}`] ?? 0) + 1;
    return true;
  }
}
