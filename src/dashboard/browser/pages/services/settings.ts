/** Sorts the lines of `service inspect --pretty` into groups. A line that no group lists is still shown. */
import { spacedUnits } from '../../ui/format.ts';
import { allEntries } from '../../../../model/settings/entries.ts';
import { type DisplayGroup, displayGroups } from '../../../../model/settings/setting.ts';

export type Setting = readonly [label: string, value: string];

/** The groups of the lines that describe a service's state. Those of settings are declared with them. */
const STATE_GROUPS: Partial<Record<Group, readonly string[]>> = {
  General: ['ID', 'Created', 'Last update', 'Update started', 'Update completed'],
  Selector: ['Selector', 'Stands for', 'Ordinal', 'Includes unready', 'Port map', 'Selected services'],
  Image: ['Image digest', 'Auto-update', 'Auto-updated', 'Not updated'],
  Schedule: ['Schedule', 'Last run', 'Skipped', 'Next run'],
  Autoscaling: ['Autoscale', 'Scale to 0', 'Last scaled', 'Held back'],
  Network: ['Exposed ports'],
  'Updates and restarts': ['Canaries', 'Canary analysis', 'Canary status'],
};

export type Group = DisplayGroup;

const declared = allEntries.flatMap(({ line }) => line ?? []);

/** Shown in another form: as code, as links, in cards of their own, or masked. */
const OMITTED: ReadonlySet<string> = new Set([
  'Runs',
  'Entrypoint',
  'Tasks',
  ...declared.filter(({ group }) => group === undefined).map(({ label }) => label),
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
  const grouped = Map.groupBy(
    settings,
    ([label]) =>
      declared.find((line) => line.label === label)?.group ??
      displayGroups.find((group) => STATE_GROUPS[group]?.includes(label)) ??
      'Container',
  );
  return displayGroups.map((group) => [group, grouped.get(group) ?? []]);
}
