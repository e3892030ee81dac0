/** Sorts the lines of `service inspect --pretty` into groups. A line that no group lists is still shown. */
import { spacedUnits } from '../../ui/format.ts';

export type Setting = readonly [label: string, value: string];

const GROUPS = {
  General: ['ID', 'Mode', 'Created', 'Last update', 'Update started', 'Update completed'],
  Selector: ['Selector', 'Stands for', 'Ordinal', 'Includes unready', 'Port map', 'Selected services'],
  Image: ['Image digest', 'Runtime', 'Pull policy', 'Auto-update', 'Auto-updated', 'Not updated'],
  Schedule: ['Schedule', 'Last run', 'Skipped', 'Next run'],
  Resources: ['Reserved', 'Limits', 'Ulimits'],
  Autoscaling: ['Autoscale', 'Scale to 0', 'Last scaled', 'Held back'],
  Placement: [
    'Placement',
    'Preferences',
    'Max per node',
    'Any of',
    'Tolerations',
    'Spread limits',
    'Replica limits',
  ],
  Network: [
    'Ports',
    'Exposed ports',
    'Route',
    'Endpoint mode',
    'Hostname',
    'Domain name',
    'Hosts',
    'DNS servers',
  ],
  'Network policy': ['Allow from', 'Allow to', 'Network policy'],
  'Files and storage': ['Artifacts', 'Artifacts directory'],
  Dependencies: ['Shares'],
  'Health checks': ['Health check', 'Startup probe', 'Readiness probe', 'Liveness probe'],
  'Updates and restarts': [
    'Update config',
    'Rollback config',
    'Canaries',
    'Canary analysis',
    'Canary status',
    'Restart',
    'Restart backoff',
    'Disruption budget',
    'Identity',
  ],
  Container: [],
} as const satisfies Record<string, readonly string[]>;

export type Group = keyof typeof GROUPS;

/** Shown in another form: as code, as links, in cards of their own, or masked. */
const OMITTED: ReadonlySet<string> = new Set([
  'Name',
  'Runs',
  'Entrypoint',
  'Tasks',
  'Labels',
  'Environment',
  'Networks',
  'Mounts',
  'Secrets',
  'Configs',
  'Init containers',
  'Sidecars',
]);

const SIZES: ReadonlySet<string> = new Set(['Reserved:', 'Limits:']);

/** The lines that have a value and are not shown elsewhere, without their colons. */
export function settingsOf(lines: readonly (readonly [string, string | number | undefined])[]): Setting[] {
  return lines
    .map(
      ([label, value = '']): Setting => [
        label.replace(/:$/, ''),
        SIZES.has(label) ? spacedUnits(`${value}`) : `${value}`,
      ],
    )
    .filter(([label, value]) => value !== '' && !OMITTED.has(label));
}

/** Every group in order, also the empty ones. */
export function groupSettings(settings: readonly Setting[]): [Group, Setting[]][] {
  const groups = Object.entries(GROUPS) as [Group, readonly string[]][];
  const grouped = Map.groupBy(
    settings,
    ([label]) => groups.find(([, labels]) => labels.includes(label))?.[0] ?? 'Container',
  );
  return groups.map(([group]) => [group, grouped.get(group) ?? []]);
}
