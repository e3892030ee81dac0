/** Pull policies, in Compose's notation: when a node pulls a container's image. */

const UNIT_MS = { w: 604_800_000, d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 } as const;

/** The valid policies, for messages. */
export const PULL_POLICIES = 'always, missing, never, daily, weekly or a period such as every_12h';

/** How long a pull of a tag stays valid; null for a policy without a period. */
export function pullPeriodMs(policy: string): number | null {
  if (policy === 'daily') return UNIT_MS.d;
  if (policy === 'weekly') return UNIT_MS.w;
  if (!/^every_(?:[0-9]{1,9}[wdhms]){1,5}$/.test(policy)) return null;
  return [...policy.matchAll(/([0-9]+)([wdhms])/g)].reduce(
    (sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit as keyof typeof UNIT_MS],
    0,
  );
}

export function isPullPolicy(text: string): boolean {
  return ['always', 'missing', 'never'].includes(text) || pullPeriodMs(text) !== null;
}

/** Whether a client pins the tag to a digest. The other policies are about the tag that each node has. */
export function pinsDigest(policy: string | undefined): boolean {
  return policy === undefined || policy === 'always';
}
