/**
 * Plans the rich rules that open the router's ports in firewalld's default zone.
 *
 * A positive priority puts them after the administrator's rules, so they override only the zone's target. That priority
 * also identifies them as swarmd's.
 */

const PRIORITY = 32_093;
const OWN_RULE = new RegExp(`^rule priority="${PRIORITY}" port port="(\\d+)" protocol="tcp" accept$`);

/** The TCP ports that rich rules of a positive priority accept, whoever added them, in a listing of firewalld's table. */
export function lateAcceptedPorts(table: string): number[] {
  const chains = [...table.matchAll(/chain filter_IN_\S+_post \{([^}]*)\}/g)]
    .map(([, rules]) => rules)
    .join('\n');
  return [...chains.matchAll(/tcp dport (\d+) .*accept/g)].map(([, port]) => Number(port));
}

/** The flags of `firewall-cmd`, one list for each call, that turn `--list-rich-rules` into rules for `ports`. */
export function planRichRules(ports: readonly number[], listing: readonly string[]): string[][] {
  const open = listing.flatMap((line) => OWN_RULE.exec(line.trim())?.[1] ?? []).map(Number);
  const flags = (verb: string, some: readonly number[]): string[] =>
    some.map(
      (port) => `--${verb}-rich-rule=rule priority="${PRIORITY}" port port="${port}" protocol="tcp" accept`,
    );
  return [
    flags(
      'remove',
      open.filter((port) => !ports.includes(port)),
    ),
    flags(
      'add',
      ports.filter((port) => !open.includes(port)),
    ),
  ].filter((call) => call.length > 0);
}
