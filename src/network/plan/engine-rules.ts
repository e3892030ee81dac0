/**
 * Recognises the container engine's own iptables rules, and plans their restoration after a flush.
 *
 * The engine writes its chains only when it starts. Without them containers lose their outbound traffic and their
 * isolation, and the engine fails to create a network or to publish a port. The rules inside DOCKER-USER are the
 * administrator's, and are never restored.
 */

const BRIDGE = String.raw`(docker0|docker_gwbridge|br-[0-9a-f]{12}|sw\d+)`;
const JUMP = /^-A (FORWARD|PREROUTING|OUTPUT) .*-j DOCKER(?!-USER)/;
const ENGINE_LINES = [
  /^-N DOCKER/,
  /^-A DOCKER(?!-USER)/,
  /^-A FORWARD -j DOCKER-USER$/,
  JUMP,
  new RegExp(`^-A FORWARD -o ${BRIDGE} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT$`),
  new RegExp(String.raw`^-A FORWARD -i ${BRIDGE} (! )?-o \1 -j (ACCEPT|DROP)$`),
  new RegExp(String.raw`^-A POSTROUTING -s \S+ ! -o ${BRIDGE} -j (MASQUERADE|SNAT )`),
  // For a container that connects to its own published port.
  /^-A POSTROUTING -s (\S+) -d \1 .* -j MASQUERADE$/,
];

/** The chains that engines from 20.10 to 29 expect to exist, as table and name. */
export const ENGINE_CHAINS: readonly (readonly [string, string])[] = [
  ['nat', 'DOCKER'],
  ...['', '-FORWARD', '-BRIDGE', '-CT', '-INTERNAL', '-ISOLATION-STAGE-1', '-ISOLATION-STAGE-2'].map(
    (suffix) => ['filter', `DOCKER${suffix}`] as const,
  ),
];

/** The engine's lines in the output of `iptables -S`; null if no built-in chain leads to its chains. */
export function engineRules(listing: readonly string[]): string[] | null {
  if (!listing.some((line) => JUMP.test(line))) return null;
  return listing.filter((line) => ENGINE_LINES.some((pattern) => pattern.test(line)));
}

/**
 * The `iptables-restore` lines that add what `listing` lacks of `saved`. Unless `saved` is known to be current, translations
 * of ports are omitted: a stale one would capture the port, while the engine's own proxy serves a port that has none.
 */
export function restoreEngineRules(
  saved: readonly string[],
  listing: readonly string[],
  isCurrent: boolean,
): string[] {
  const present = new Set(listing);
  // The proxy serves ports on loopback too, and the rule that keeps neighbours from them is not saved.
  const isOmitted = (line: string): boolean =>
    line.includes(' -j DNAT ') && (!isCurrent || line.includes(' -d 127.'));
  let position = 0;
  return saved
    .filter((line) => !present.has(line) && !isOmitted(line))
    .map((line) => line.replace(/^-A FORWARD /, () => `-I FORWARD ${++position} `));
}

/** Bridges whose outbound traffic a rule in this listing of the nat table translates. */
export function translatedBridges(listing: readonly string[]): string[] {
  return listing.flatMap(
    (line) => /^-A POSTROUTING .*! -o (sw\d+) -j (MASQUERADE|SNAT)/.exec(line)?.[1] ?? [],
  );
}
