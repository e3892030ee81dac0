/** Formats what a deployment changes: as the lines of `stack deploy`, and as a diff in the terms of a compose file. */
import { deepEqual } from '../base/deep-equal.ts';
import type { FileReference } from '../model/container-spec.ts';
import type { SecretId } from '../model/ids.ts';
import { naturalCompare } from './format.ts';
import { routeText } from '../stacks/compose/export/routes.ts';
import { composeKeyAt, keyOf } from '../stacks/compose/field-names.ts';
import type { Forecast } from '../model/forecast.ts';
import type { ChangedTasks } from '../model/history/past.ts';
import { CLUSTER_IMAGE_PREFIX } from '../model/images/reference.ts';
import type { ObjectName } from '../model/kubernetes/objects.ts';
import { hostAndPort } from '../model/network/port-addresses.ts';
import type { Platform } from '../model/objects.ts';
import { formatBytes, formatDuration } from '../model/quantities.ts';
import type { RouteConfig } from '../model/routes/route.ts';
import type { Mount, NetworkAttachmentConfig, PortConfig } from '../model/spec.ts';
import type { FieldChange, ObjectChange, StackChanges } from '../model/stack/api.ts';
import { NO_START_LABEL, STOPPED_LABEL } from '../model/stack/stopped.ts';

/** Tasks named for one service; the rest are counted. */
const RESTARTS_SHOWN_MAX = 8;

/** The order of a deployment's lines: what services need, removed services, the others, what is left over. */
function inDeployOrder(
  changes: readonly ObjectChange[],
  isShown = ({ kind, action }: ObjectChange): boolean => kind === 'service' || action !== 'keep',
): ObjectChange[] {
  const rank = ({ kind, action }: ObjectChange): number => {
    if (kind === 'service') return action === 'remove' ? 3 : 4;
    return ['secret', 'config', 'network'].indexOf(kind) + (action === 'remove' ? 5 : 0);
  };
  return changes.filter(isShown).toSorted((a, b) => rank(a) - rank(b));
}

/** One line for each task that a deployment would preempt. */
export function victimLines({ moves }: Forecast): string[] {
  return moves.flatMap(({ preempted, name, from, to, reason }) =>
    preempted === true
      ? `task ${name} would ${to === '' ? `stop on ${from}` : `move from ${from} to ${to}`}: ${reason}`
      : [],
  );
}

/** The lines that report a deployment. Scripts read them. */
export function appliedLines(changes: readonly ObjectChange[]): string[] {
  return inDeployOrder(changes).flatMap((change) => {
    const { kind, name, action, id, rewrites } = change;
    if (action === 'keep') return `Service ${name} is up to date`;
    if (action === 'update')
      return [`Updating ${kind} ${name} (id: ${id})`, ...(rewrites ? [`  ${restartsText(change)}`] : [])];
    return `${action === 'create' ? 'Creating' : 'Removing'} ${kind} ${name}`;
  });
}

/** The lines of `--dry-run`. They name the changed keys but no values, which may be secret. */
export function dryRunLines(changes: readonly ObjectChange[]): string[] {
  const lines = inDeployOrder(changes).map(({ kind, name, action, fields }) => {
    if (action === 'keep') return `Service ${name} is up to date`;
    if (action !== 'update') return `Would ${action} ${kind} ${name}`;
    const keys = new Set(fields.map(({ path }) => keyOf(path.join('.'))));
    return `Would update ${kind} ${name}: ${[...keys].toSorted().join(', ')}`;
  });
  return [...lines, 'nothing was changed'];
}

export function hasChanges(plan: StackChanges): boolean {
  return plan.changes.some(({ action }) => action !== 'keep') || manifestChanges(plan).length > 0;
}

/** The changes of stored Kubernetes objects that the change of their service does not show. */
export function manifestChanges({
  changes,
  manifests,
}: Pick<StackChanges, 'changes' | 'manifests'>): ShownChange[] {
  const shown = new Set(
    changes.flatMap(({ kind, name, action }) => (kind === 'service' && action !== 'keep' ? name : [])),
  );
  return (manifests?.changes ?? []).flatMap(({ action, service = '', ...object }) =>
    action === 'adopt' || shown.has(service)
      ? []
      : { kind: object.kind, name: manifestName(object), action, fields: [] },
  );
}

export function manifestName({ namespace, name }: ObjectName): string {
  return namespace === '' || namespace === 'default' ? name : `${namespace}/${name}`;
}

const DOING = { create: 'Creating', update: 'Updating', remove: 'Removing', keep: 'Keeping' } as const;

export function manifestLines(plan: StackChanges, isDryRun: boolean): string[] {
  return manifestChanges(plan).map(
    ({ kind, name, action }) => `${isDryRun ? `Would ${action}` : DOING[action]} ${kind} ${name}`,
  );
}

/** Spec fields whose members are named by the user, and so are shown as written. */
const USER_KEYED = new Set(['env', 'labels', 'sysctls', 'options', 'driverOptions', 'generic', 'headers']);

/** The path of a service's field as a compose file would write it: `deploy.update_config.failure_action`. */
export function composePath(path: readonly string[]): string {
  const [, list = '', name = '', part, ...inner] = path;
  if (isRoute(path)) return `${keyOf('routes')}[${list}]`;
  if (path[0] === 'volumePolicies' && name !== '')
    return ['volumes', list, `x-${snakeCase(name).replace('_', '-')}`, ...path.slice(3).map(snakeCase)].join(
      '.',
    );
  if ((list === 'sidecars' || list === 'initContainers') && part !== undefined) {
    const own = part === 'container' ? ['task', part, ...inner] : [part, ...inner];
    return `${keyOf(`task.${list}`)}.${name}.${composePath(own)}`;
  }
  const userKeyed = path.findIndex((part) => USER_KEYED.has(part));
  const fixed = userKeyed === -1 ? path : path.slice(0, userKeyed + 1);
  let known = fixed.length;
  while (known > 0 && composeKeyAt(fixed.slice(0, known).join('.')) === undefined) known--;
  const rest = fixed.slice(known).filter((part) => part !== 'task' && part !== 'container');
  const key = composeKeyAt(fixed.slice(0, known).join('.')) ?? [];
  return [key, rest.map(snakeCase), path.slice(fixed.length)].flat().join('.');
}

/** Whether the path is that of a whole route, by its key. */
function isRoute(path: readonly string[]): boolean {
  return path.length === 2 && path[0] === 'routes';
}

function snakeCase(field: string): string {
  return field.replace(/(Ms|Bytes)$/, '').replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** The short compose syntax of the items of these lists. */
const ITEM_TEXTS: Readonly<Record<string, (item: never) => string>> = {
  ports: ({ publishedPort, targetPort, protocol, publishMode, hostIps }: PortConfig) => {
    const published = hostIps?.map((ip) => hostAndPort(ip, publishedPort)).join(',') ?? publishedPort;
    const mode = publishMode === 'host' ? ' (host)' : '';
    return `${published === 0 ? '' : `${published}:`}${targetPort}/${protocol}${mode}`;
  },
  mounts: ({ type, source = type, target, readOnly }: Mount) => `${source}:${target}${readOnly ? ':ro' : ''}`,
  networks: ({ target }: NetworkAttachmentConfig) => target,
  platforms: ({ os, architecture }: Platform) => `${os}/${architecture}`,
  secrets: ({ name }: { readonly name: string }) => name,
  configs: ({ name }: { readonly name: string }) => name,
};

function itemTextOf(field: string): ((item: never) => string) | undefined {
  return Object.hasOwn(ITEM_TEXTS, field) ? ITEM_TEXTS[field] : undefined;
}

/** The members of a list's item, by their compose keys where those differ. */
function itemDetails(field: string, item: object): Map<string, unknown> {
  if (field !== 'secrets' && field !== 'configs')
    return new Map(Object.entries(item).map(([key, value]) => [snakeCase(key), value]));
  const { file, variable, directory, onChange, ...rest } = item as FileReference<SecretId>;
  const { name, mode, ...owner } = file;
  return new Map(
    Object.entries({
      [variable === true ? 'x-variable' : 'target']: name,
      ...owner,
      mode: `0${mode.toString(8)}`,
      'x-directory': directory,
      'x-on-change': onChange,
      ...rest,
    }),
  );
}

/** A list whose items have the same short forms as those of `other`, with the details in which they differ. */
function detailedText(field: string, items: readonly object[], other: readonly object[]): string {
  const texts = items.map((item, at) => {
    const others = itemDetails(field, other[at] ?? item);
    const details = [...itemDetails(field, item)]
      .filter(([key, value]) => value !== undefined && !deepEqual(value, others.get(key)))
      .map(([key, value]) => `${key}: ${valueText([key], value, false)}`);
    return `${itemTextOf(field)?.(item as never)}${details.length === 0 ? '' : ` (${details.join(', ')})`}`;
  });
  return `[${texts.join(', ')}]`;
}

function valueText(path: readonly string[], value: unknown, isShort: boolean): string {
  const field = path.at(-1) ?? '';
  if (value === undefined) return '(not set)';
  if (isShort && isRoute(path)) return routeText(value as RouteConfig);
  if (isShort && field === 'image' && typeof value === 'string' && !USER_KEYED.has(path.at(-2) ?? ''))
    return value
      .slice(value.startsWith(CLUSTER_IMAGE_PREFIX) ? CLUSTER_IMAGE_PREFIX.length : 0)
      .replace(/(@sha256:[0-9a-f]{12})[0-9a-f]{52}$/, '$1');
  if (typeof value === 'string') return /^[^\s"(]\S*$/.test(value) ? value : JSON.stringify(value);
  if (typeof value === 'number' && !USER_KEYED.has(path.at(-2) ?? '')) {
    if (field.endsWith('Ms')) return formatDuration(value);
    if (isShort && field.endsWith('Bytes') && value > 0) return formatBytes(value);
    if (field === 'nanoCpus') return String(value / 1e9);
  }
  const itemText = itemTextOf(field);
  if (isShort && itemText !== undefined && Array.isArray(value))
    return `[${value.map((item) => itemText(item as never)).join(', ')}]`;
  return JSON.stringify(value);
}

/** The old and the new value. */
export function fieldValues({ path, old, new: next }: FieldChange): string[] {
  const texts = (isShort: boolean): string[] => [old, next].map((value) => valueText(path, value, isShort));
  const short = texts(true);
  if (short[0] !== short[1]) return short;
  // The short form omits details, which are all that changed.
  const field = path.at(-1) ?? '';
  if (itemTextOf(field) === undefined || !Array.isArray(old) || !Array.isArray(next)) return texts(false);
  const [was, is] = [old as object[], next as object[]];
  return [detailedText(field, was, is), detailedText(field, is, was)];
}

function fieldText(field: FieldChange): string {
  return field.masked === true ? '(hidden)' : fieldValues(field).join(' -> ');
}

/** A change of a deployment, or one between two times. */
export interface ShownChange extends Pick<ObjectChange, 'name' | 'action' | 'fields'> {
  readonly kind: string;
}

export function keyText(kind: string, { path }: FieldChange): string {
  return kind === 'service' ? composePath(path) : path.join('.');
}

export function isOfCopies({ path }: FieldChange): boolean {
  return path.join('.') === 'task.placement.copies';
}

/** Whether a service changes in more than the copies of files that its tasks bind. */
export function changesService({ kind, action, fields, restarts = [] }: ObjectChange): boolean {
  const onlyStores = fields.length > 0 && fields.every(isOfCopies) && restarts.length === 0;
  return kind === 'service' && action !== 'keep' && !onlyStores;
}

function endsStop(fields: readonly FieldChange[]): boolean {
  const oldAt = (key: string): unknown => fields.find(({ path }) => path.join('.') === key)?.old;
  if (oldAt(`labels.${NO_START_LABEL}`) !== undefined) return true;
  const count = oldAt(`labels.${STOPPED_LABEL}`);
  return count === 'global' || (count !== undefined && oldAt('mode.replicas') === 0);
}

export function restartsText({ name, action, fields, restarts = [], rewrites }: ObjectChange): string {
  if (restarts.length === 0 && endsStop(fields)) return 'starts again';
  const verb = action === 'remove' ? 'stops' : 'restarts';
  const none = action === 'update' ? 'no task restarts' : '';
  const text = restarts.length === 0 ? none : `${verb} ${listedTasks(restarts)}`;
  if (rewrites === undefined) return text;
  return `files change in place in ${listedTasks(rewrites)}; ${text}. If the program reads them only at its start: swarmd service update --force ${name}`;
}

function listedTasks(tasks: readonly string[]): string {
  const names = tasks.toSorted(naturalCompare).slice(0, RESTARTS_SHOWN_MAX);
  return names.join(', ') + (tasks.length > names.length ? ` and ${tasks.length - names.length} more` : '');
}

/** How the tasks of a service differ between two times. */
export function tasksText({ runningBefore, runningAfter, started, stopped, failed }: ChangedTasks): string {
  const counts = Object.entries({ started, stopped, failed }).flatMap(([what, count]) =>
    count > 0 ? `${count} ${what}` : [],
  );
  const running = runningBefore === runningAfter ? runningAfter : `${runningBefore} -> ${runningAfter}`;
  return `${running} running (${counts.join(', ')})`;
}

/** `key: old -> new` for each changed field. */
export function fieldLines({ kind, fields }: Pick<ShownChange, 'kind' | 'fields'>): string[] {
  return fields.map((field) => `${keyText(kind, field)}: ${fieldText(field)}`).toSorted();
}

/** The objects of a diff. A kept one is shown if its tasks restart, or if services return to it from another version. */
export function shownChanges(changes: readonly ObjectChange[]): ObjectChange[] {
  return inDeployOrder(
    changes,
    ({ action, fields, restarts = [] }) => action !== 'keep' || fields.length + restarts.length > 0,
  );
}

/** A change for `--format json`: each field also has its compose key. */
export function withKeys(change: ShownChange): unknown {
  return {
    ...change,
    fields: change.fields.map((field) => ({ key: keyText(change.kind, field), ...field })),
  };
}

/** Without the specs of manifests, which have the values that a diff hides. */
export function withComposeKeys({ manifests, ...plan }: StackChanges): unknown {
  return {
    ...plan,
    changes: plan.changes.map(withKeys),
    ...(manifests && { manifests: { changes: manifests.changes } }),
  };
}
