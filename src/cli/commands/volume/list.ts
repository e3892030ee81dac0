/** `volume ls`, `inspect` and `backups`. */
import { formatBytes } from '../../../model/quantities.ts';
import { shortId } from '../../../presentation/format.ts';
import {
  ageText,
  checkText,
  backupNote,
  lastBackup,
  type NodeVolume,
  pathText,
  statusText,
  storageText,
  verifiedText,
  unprotectedByRemedy,
  unprotectedOf,
} from '../../../presentation/volumes.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { findEach } from '../../connection/lookup.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection } from '../../context.ts';
import { matchesFilter, parseFilters } from '../../flags/filters.ts';
import { localTimeText } from '../../flags/time.ts';
import {
  columnsOf,
  isFitted,
  type ListOptions,
  printInspect,
  printList,
  printError,
} from '../../output/format.ts';
import { withListFlags } from '../service/list.ts';
import { findVolumes, isOnNode, readVolumes, withNodeFlag } from './lookup.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { pathText as containerPathText, transientWarning } from '../../../model/volumes/hidden-paths.ts';

const NAMELESS = '(anonymous)';

type Flags = ListOptions & { readonly filter: string[]; readonly node?: string };

async function readUsers(api: ApiConnection): Promise<(one: NodeVolume) => string[]> {
  const services = await api.call('service.list', { stack: null });
  const names = new Map<string, string>(services.map(({ id, spec }) => [id, spec.name]));
  return ({ volume }) => volume.serviceIds.flatMap((id) => names.get(id) ?? []).sort();
}

/** What the conditions in a volume's status mean, and their remedies. */
function conditionsText({ managed }: NodeVolume): string {
  const texts = (managed?.conditions ?? []).flatMap(({ message, hint }) => [message, hint]);
  return texts.length === 0 ? '' : `: ${texts.join('; ')}`;
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = withListFlags(parent.sub('ls', 'list the volumes of all nodes').alias('list'));
  runWithApi(command, run, async (api, cli) => {
    const options = command.opts<Flags>();
    const filters = parseFilters(options.filter, ['name', 'node', 'service', 'driver', 'dangling']);
    const isQuiet = options.quiet === true && options.format === undefined;
    const [{ all, transient, downNodes }, usersOf] = await Promise.all([
      readVolumes(cli, api, null, !isQuiet),
      readUsers(api),
    ]);
    const nowMs = cli.clock.nowMs();
    const matches = (
      place: Pick<NodeVolume, 'nodeId' | 'hostname'>,
      { name, driver, serviceIds }: { name: string; driver: string; serviceIds: readonly string[] },
      users: readonly string[],
    ): boolean =>
      matchesFilter(filters, 'name', (value) => name.includes(value)) &&
      matchesFilter(filters, 'node', (value) => isOnNode(place, value)) &&
      matchesFilter(filters, 'service', (value) => users.includes(value)) &&
      matchesFilter(filters, 'driver', (value) => (driver || 'local') === value) &&
      matchesFilter(filters, 'dangling', (value) => value.toLowerCase() === String(serviceIds.length === 0));
    const shown = all.filter((one) => matches(one, one.volume, usersOf(one)));
    // Scripts pass the names on to other commands, and these have none.
    const nameless = (isQuiet || options.format !== undefined ? [] : transient).flatMap((one) => {
      const volume = { name: NAMELESS, driver: '', serviceIds: [one.serviceId] };
      return one.nodes
        .filter((node) => matches(node, volume, [one.service]))
        .map((node) => ({ ...one, ...node }));
    });
    const noSize = isFitted(cli, options) ? 'unknown' : '';
    const rows = shown
      .map((one) => ({
        Name: one.volume.name,
        Path: pathText(one),
        Node: one.hostname,
        Storage: storageText(one.volume),
        Size: one.sizeBytes === null ? noSize : formatBytes(one.sizeBytes),
        UsedBy: usersOf(one).join(', '),
        LastCopy: ageText(one.managed?.copies[0], nowMs),
        LastBackup: ageText(lastBackup(one), nowMs),
        LastCheck: checkText(one, nowMs),
        Status:
          statusText(one, downNodes.has(one.nodeId)) + (isFitted(cli, options) ? conditionsText(one) : ''),
      }))
      .filter(({ Name }, at, sorted) => !isQuiet || sorted[at - 1]?.Name !== Name);
    for (const one of nameless)
      rows.push({
        Name: NAMELESS,
        Path: containerPathText(one),
        Node: one.hostname,
        Storage: '',
        Size: '',
        UsedBy: one.service,
        LastCopy: '',
        LastBackup: '',
        LastCheck: '',
        Status: 'unprotected, ends with its task',
      });
    const columns = columnsOf(
      'Name',
      'Node',
      'Size',
      'UsedBy',
      'LastCopy',
      'LastBackup',
      'LastCheck',
      'Status',
    );
    const paths = rows.some(({ Path }) => Path !== '') ? columnsOf('Path') : [];
    printList(cli, rows, [...columns, ...paths], { ...options, optional: ['USED BY', 'LAST CHECK'] }, 'Name');
    if (isQuiet || options.format !== undefined) return;
    const reachable = shown.filter(({ nodeId }) => !downNodes.has(nodeId));
    if (reachable.length < shown.length)
      printError(
        cli,
        'a volume cannot be used or backed up while its node is down; start the node, or run "swarmd status" for other remedies',
      );
    for (const [remedy, names] of unprotectedByRemedy(reachable)) {
      const subject = names.length === 1 ? `${names[0]} is` : `${names.length} volumes are`;
      printError(cli, escapeValue(`${subject} unprotected; ${remedy}`));
    }
    if (nameless.some(({ needsWarning }) => needsWarning))
      printError(cli, `to protect an anonymous volume, ${transientWarning(nameless).remedy}`);
  });
}

function registerInspect(parent: SwarmdCommand, run: Run): void {
  const command = withNodeFlag(parent.sub('inspect', 'show details of volumes, for each node'))
    .argument('<volume...>', 'names')
    .value('-f, --format <format>', 'json or a template');
  runWithApi(command, run, async (api, cli, names) => {
    const { node, format } = command.opts<Flags>();
    const usersOf = await readUsers(api);
    const { found, exitCode } = await findEach(cli, names, (name) =>
      findVolumes(cli, api, name, { node, withSizes: true }),
    );
    const details = found.flat().map((one) => {
      const { volume, managed, ...place } = one;
      const { name, driver, isLocal, keptFrom, keptAs = [] } = volume;
      const state = managed ?? { conditions: [], failures: [], copies: [], backups: [], operations: [] };
      return {
        name,
        ...place,
        driver,
        isLocal,
        usedBy: usersOf(one),
        keptFrom,
        keptAs,
        unprotected: unprotectedOf(one),
        ...state,
      };
    });
    printInspect(cli, details, format);
    return exitCode;
  });
}

function registerBackups(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('backups', 'list the backups of a volume, newest first')
    .argument('<volume>', 'name');
  runWithApi(withListFlags(withNodeFlag(command)), run, async (api, cli, [name = '']) => {
    const options = command.opts<Flags>();
    const filters = parseFilters(options.filter, ['target']);
    const nowMs = cli.clock.nowMs();
    const rows = (await findVolumes(cli, api, name, options))
      .flatMap(({ managed, hostname }) => managed?.backups.map((one) => ({ ...one, hostname })) ?? [])
      .filter(({ target }) => matchesFilter(filters, 'target', (value) => value === target))
      .sort((a, b) => b.at - a.at)
      .map((backup) => ({
        ID: shortId(backup.id),
        Time: localTimeText(backup.at),
        Age: ageText(backup, nowMs),
        Node: backup.hostname,
        Size: formatBytes(backup.sizeBytes),
        Target: backup.target,
        Verified: verifiedText(backup, nowMs),
        Note: backupNote(backup),
        Path: backup.path,
        Snapshot: backup.snapshot,
      }));
    const notes = rows.some(({ Note }) => Note !== '') ? (['Note'] as const) : [];
    printList(
      cli,
      rows,
      columnsOf('ID', 'Time', 'Age', 'Node', 'Size', 'Target', 'Verified', ...notes),
      options,
    );
  });
}

export function registerVolumeReads(parent: SwarmdCommand, run: Run): void {
  registerList(parent, run);
  registerInspect(parent, run);
  registerBackups(parent, run);
}
