/**
 * Guards the first commit of a stack that already runs (ADR 161). `up` may have had a `.env`, an override file
 * or variables that the repository lacks, and `${PASSWORD:-secret}` would then fall back without any error.
 */
import { resolve } from 'node:path/posix';
import { firstNames } from '../../../base/counted.ts';
import { compact } from '../../../base/compact.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { isSameRepository } from '../../../model/follow/git-names.ts';
import type { FollowedSource } from '../../../model/follow/source.ts';
import { containersOf } from '../../../model/pod.ts';
import { mapRouteFiles } from '../../../model/routes/files.ts';
import type { Mount, SecretSpec, ServiceSpec } from '../../../model/spec.ts';
import { bundleOf } from '../../../model/stack/bundle.ts';
import type { InventoryQuery, StackInventory } from '../../../model/stack/project.ts';
import { isSentTo } from '../../../model/stack/sent-files.ts';
import { isTaskVolume } from '../../../model/volumes/mounts.ts';
import { fileKinds, type FileKind } from '../../../stacks/plan/file-versions.ts';
import type { LoadedStack, RelativeBind } from '../../calls/repositories.ts';
import type { StateView } from '../../state/view.ts';
import type { HasTree } from './lost-files.ts';

const SHOWN_MAX = 10;

type FindFile = (kind: FileKind, name: string) => SecretSpec | undefined;
type TakeInventory = (query: InventoryQuery) => Promise<StackInventory>;
type Source = Pick<FollowedSource, 'id' | 'spec'>;

/** Whether no commit of this repository has been deployed to the stack as a project yet. */
export function isTakeover(view: StateView, { id, spec }: Source): boolean {
  const former = view.get('source', id);
  return (
    former?.spec.project === undefined ||
    former.isTakeover === true ||
    !isSameRepository(former.spec.url, spec.url)
  );
}

/** Throws FAILED_PRECONDITION if a project's first commit would change or drop a value of a deployed service. */
export async function requireSameValues(
  view: StateView,
  source: Source,
  loaded: LoadedStack,
  inventory: TakeInventory,
): Promise<void> {
  const lines = await changedValues(view, source, loaded, inventory);
  if (lines.length === 0) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    [
      'it would change settings that may have come from outside git:',
      ...lines,
      `to keep them, send your values: swarmd stack values ${source.id} --env-file FILE --secret-file PATH`,
      'to change them, repeat "swarmd up --follow" with --accept-changes',
    ].join('\n'),
    { details: { sourceProblem: 'NeedsApproval' } },
  );
}

/** A dry run only warns of a refusal, as that of `up` does, so that its diff can show the changes. */
export async function takeoverWarnings(
  view: StateView,
  source: Source,
  loaded: LoadedStack,
  inventory: TakeInventory,
): Promise<string[]> {
  return (await changedValues(view, source, loaded, inventory)).map(
    (line) => `the commit would be refused without --accept-changes, because it changes ${line}`,
  );
}

/** One line for each service. */
async function changedValues(
  view: StateView,
  source: Source,
  { definition, relativeBinds = [] }: LoadedStack,
  inventory: TakeInventory,
): Promise<string[]> {
  const { project } = source.spec;
  if (project === undefined || project.acceptChanges === true || definition === null) return [];
  if (!isTakeover(view, source)) return [];
  const { fileLister, lostFiles } = await import('./lost-files.ts');
  const declared = new Map(
    fileKinds.flatMap((kind) => definition[`${kind}s`].map((one) => [`${kind} ${one.name}`, one])),
  );
  const stored: FindFile = (kind, name) => view.byName(kind, name)?.spec;
  const planned: FindFile = (kind, name) => declared.get(`${kind} ${name}`) ?? stored(kind, name);
  const listStored = fileLister((name) => stored('secret', name));
  const listPlanned = fileLister((name) => planned('secret', name));
  const hasTree: HasTree = async (id, trees) => {
    const { nodes } = await inventory({ stack: source.id, volumes: [], images: [], trees });
    return nodes.some(({ nodeId, sameTrees = [] }) => nodeId === id && sameTrees.length > 0);
  };
  const bindsByService = Map.groupBy(relativeBinds, ({ service }) => service);
  const lines: string[] = [];
  for (const spec of definition.services) {
    const deployed = view.byName('service', spec.name);
    if (deployed === undefined || deployed.pendingDelete) continue;
    const binds = bindsByService.get(spec.name) ?? [];
    const next = settingsOf(source.id, spec, planned, []);
    const changed = [...settingsOf(source.id, deployed.spec, stored, binds)]
      .filter(([name, value]) => !deepEqual(next.get(name), value))
      .map(([name]) => name)
      .concat(
        await lostFiles(
          binds,
          { task: deployed.spec.task, list: listStored },
          { task: spec.task, list: listPlanned },
          hasTree,
        ),
      );
    if (changed.length > 0) lines.push(escapeValue(`${spec.name}: ${firstNames(changed, SHOWN_MAX)}`));
  }
  return lines.slice(0, SHOWN_MAX);
}

/** Whether `up` made the mount of this bind. For `./conf`, that is `/srv/shop/conf` or a copy, but not `/etc/app`. */
function isMountOf({ target, path }: RelativeBind, mount: Mount): boolean {
  if (resolve('/', mount.target) !== target) return false;
  if (mount.type !== 'bind') return isTaskVolume(mount);
  const end = resolve('/', path);
  return end === '/' || resolve('/', mount.source ?? '').endsWith(end);
}

/**
 * The settings that carry passwords, choose a version, name data or admit clients, by their descriptions.
 * @param omitted binds whose files may reach the service in another form, and are compared by their names.
 */
function settingsOf(
  stack: string,
  spec: ServiceSpec,
  find: FindFile,
  omitted: readonly RelativeBind[],
): Map<string, unknown> {
  const { task, endpoint } = spec;
  const settings = new Map<string, unknown>();
  // An override file may also have closed a port, so a new port counts.
  const ports = endpoint.ports.map(({ hostIps = [], publishedPort, targetPort, protocol }) =>
    [hostIps.toSorted(), publishedPort, targetPort, protocol].join(),
  );
  settings.set('ports', ports.sort());
  const { routes = [] } = mapRouteFiles(spec, (kind, { name }) => ({
    id: '',
    name: find(kind, name)?.data ?? '',
  }));
  for (const [name, same] of Map.groupBy(
    routes,
    ({ scheme, host, path }) => `route ${scheme}://${host}${path}`,
  ))
    settings.set(name, same);
  for (const [index, container] of containersOf(task).entries()) {
    const set = (name: string, value: unknown): unknown =>
      settings.set(container === task.container ? name : `${name} of container ${index + 1}`, value);
    for (const entry of container.env)
      if (entry.includes('=')) set(`variable ${entry.split('=', 1)[0]}`, entry);
    set('command', [container.command, container.args]);
    set('image', container.image.replace(/(?::latest)?(?:@.*)?$/, ''));
    for (const mount of container.mounts) {
      const { type, source, target, volume: { driver = 'local', driverOptions = {}, subpath } = {} } = mount;
      if (source?.includes('{{') === false && !omitted.some((bind) => isMountOf(bind, mount)))
        set(`${type} at ${target}`, compact({ source, driver, driverOptions, subpath }));
    }
    for (const reference of container.secrets) {
      const { name, file, directory: target = file.name } = reference;
      const found = find('secret', name);
      if (found === undefined || !isSentTo(stack, found) || bundleOf(reference) !== null) continue;
      if (!omitted.some((bind) => bind.target === target)) set(`bind at ${target}`, 'sent');
    }
    for (const kind of fileKinds)
      for (const { name, file } of container[`${kind}s`]) {
        const found = find(kind, name);
        if (found !== undefined && !isSentTo(stack, found)) set(`${kind} ${file?.name ?? name}`, found.data);
      }
  }
  return settings;
}
