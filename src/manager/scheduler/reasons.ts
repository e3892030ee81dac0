/**
 * PURE: why tasks found no node, read back from the words that the filters explain it with.
 *
 * Invariant: every filter has its words here (a test asks each to explain itself), so that the reasons are few and known.
 */

/** By the name of the filter. */
const words: Readonly<Record<string, string>> = {
  ready: 'not available for new tasks',
  runtime: 'is not available on',
  pods: 'too old for init containers',
  'host-ips': 'too old to publish a port on one address',
  engine: 'engine older than',
  resources: 'insufficient resources',
  plugins: 'missing plugin',
  constraints: 'scheduling constraints not satisfied',
  platform: 'unsupported platform',
  'host-port': 'host-mode port already in use',
  'max-replicas': 'max replicas per node limit',
  affinity: 'affinity to other services not satisfied',
  volumes: 'no data of volume',
};

/** What {@link reasonsIn} may answer. */
export const pendingReasons: readonly string[] = [...Object.keys(words), 'other'];

/** The filters that an explanation names; `other` where it names none that is known here. */
export function reasonsIn(explanation: string): readonly string[] {
  const found = Object.keys(words).filter((name) => explanation.includes(words[name] as string));
  return found.length === 0 ? ['other'] : found;
}
