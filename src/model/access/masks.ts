/** Hides the values in specs that often hold passwords, and keeps their names. Viewers get specs in this form. */
import type { Labels } from '../meta.ts';
import type { Service } from '../objects.ts';
import { allMounts, mapContainers } from '../pod.ts';
import type { RouteConfig } from '../routes/route.ts';
import type {
  ContainerSpec,
  DockerEcho,
  HookAction,
  NetworkSpec,
  Probe,
  ProbeAction,
  Probes,
  ServiceSpec,
  TaskSpec,
} from '../spec.ts';
import type { DependencyStatus } from '../status/dependency-status.ts';
import { indexValues, MASK, withoutValues } from './value-search.ts';
import { type Directory, directoryAmong } from '../volumes/directories.ts';

export { MASK };

/** Gets each hidden value, and returns what is shown for it. */
type Hide = (value: string) => string;

const mask: Hide = () => MASK;

function hidingValues(hide: Hide): (options: Labels) => Labels {
  return (options) => Object.fromEntries(Object.entries(options).map(([name, value]) => [name, hide(value)]));
}

/** The object with `change` applied to one member, if it has that. */
function changing<T extends object, K extends keyof T>(
  object: T,
  key: K,
  change: (value: NonNullable<T[K]>) => T[K],
): T {
  const value = object[key];
  return value === undefined || value === null ? object : { ...object, [key]: change(value) };
}

/** Hides the user, the password and the query of a URL. */
export function maskUrl(url: string, hide: Hide = mask): string {
  // A password with a bare `/` makes the URL invalid, and is still a password.
  const user = URL.canParse(url) ? /^(\w+:\/\/)([^/?]*)(?=@)/ : /^(\w+:\/\/)(.*)(?=@)/s;
  const replace = (_all: string, start: string, value: string): string => start + hide(value);
  return url.replace(user, replace).replace(/^(\w+:\/\/[^?]*\?)(.+)/s, replace);
}

function changingProbes(
  container: ContainerSpec,
  change: (action: ProbeAction) => ProbeAction,
): ContainerSpec {
  const changed = (probes: Probes): Probes =>
    Object.fromEntries(
      Object.entries(probes).map(([name, probe]) => [name, changing(probe as Probe, 'action', change)]),
    );
  return changing(changing(container, 'probes', changed), 'moreProbes', (all) => all.map(changed));
}

function hideInContainer(container: ContainerSpec, hide: Hide): ContainerSpec {
  const values = hidingValues(hide);
  const variables = (env: readonly string[]): string[] =>
    env.map((entry) => entry.replace(/(?<==).*/s, hide));
  const words = (command: readonly string[]): string[] =>
    command.map((word, i) => (i > 0 ? hide(word) : word));
  const hook = (action: HookAction): HookAction => {
    if (action.kind === 'exec') return changing(action, 'command', words);
    if (action.kind === 'commands')
      return changing(action, 'commands', (all) =>
        all.map((one) => changing(changing(one, 'command', words), 'env', variables)),
      );
    return action.kind === 'http' ? changing(action, 'headers', values) : action;
  };
  let masked: ContainerSpec = {
    ...container,
    env: variables(container.env),
    mounts: container.mounts.map((mount) =>
      changing(mount, 'volume', (volume) => changing(volume, 'driverOptions', values)),
    ),
  };
  masked = changingProbes(masked, (one) => (one.kind === 'http' ? changing(one, 'headers', values) : one));
  masked = changing(masked, 'hooks', (hooks) =>
    Object.fromEntries(Object.entries(hooks).map(([kind, action]) => [kind, action && hook(action)])),
  );
  masked = changing(masked, 'deviceRequests', (all) => all.map((one) => changing(one, 'options', values)));
  return changing(masked, 'artifacts', (all) =>
    all.map((one) => ({ ...one, source: maskUrl(one.source, hide) })),
  );
}

/** The one list of a task's hidden settings, for masking them and for finding them in messages. */
function hideInTask(spec: TaskSpec, hide: Hide): TaskSpec {
  const values = hidingValues(hide);
  const masked = mapContainers(spec, (container) => hideInContainer(container, hide));
  return {
    ...changing(masked, 'logDriver', (log) => changing(log, 'options', values)),
    networks: spec.networks.map((network) => changing(network, 'driverOptions', values)),
  };
}

/** A value as it is written, and without the escapes of templates and of `$(NAME)`. */
function spellingsOf(value: string): string[] {
  const filled = value.replace(/\{\{"(\{\{?)"\}\}/g, '$1');
  return [...new Set([value, filled, filled.replaceAll('$$', '$')])];
}

/** The values that {@link maskTaskSpec} hides. */
export function hiddenValuesOf(spec: TaskSpec): string[] {
  const values: string[] = [];
  hideInTask(spec, (value) => {
    values.push(value);
    return MASK;
  });
  return values.flatMap(spellingsOf);
}

const COMMON_WORD =
  /^(?:true|false|none|null|auto|default|local|localhost|127\.0\.0\.1|0\.0\.0\.0|https?|bind|tmpfs|error|warn|warning|info|debug)$/i;

/** Whether so many settings have this value that its appearance elsewhere is no copy. */
export function isCommonWord(word: string): boolean {
  return COMMON_WORD.test(word) || MASK.includes(word);
}

/** Hides the values of variables where a file's `$(NAME)` or `${NAME}` copied them into settings that are shown. */
function maskCopies(container: ContainerSpec): ContainerSpec {
  const values = container.env.flatMap((entry) => /(?<==).*/s.exec(entry)?.[0] ?? []);
  if (values.length === 0) return container;
  const index = indexValues(values.flatMap(spellingsOf));
  const text = (one: string): string => withoutValues(one, [index], { isKnown: isCommonWord });
  const words = (all: readonly string[]): string[] => all.map(text);
  let masked = changing(changing(container, 'command', words), 'args', words);
  masked = changing(masked, 'healthCheck', (check) => changing(check, 'test', words));
  masked = changing(masked, 'mounts', (all) =>
    all.map((mount) =>
      mount.type === 'bind'
        ? changing(mount, 'source', text)
        : changing(mount, 'volume', (volume) => changing(volume, 'subpath', text)),
    ),
  );
  return changingProbes(masked, (action) => {
    if (action.kind === 'exec') return changing(action, 'command', words);
    return action.kind === 'http' ? changing(action, 'path', text) : action;
  });
}

/** The records of directories and copies repeat the paths of mounts. */
function maskPlacement(spec: TaskSpec, masked: TaskSpec): TaskSpec {
  if ((spec.placement.directories ?? spec.placement.copies) === undefined) return masked;
  const [mounts, shown] = [allMounts(spec), allMounts(masked)];
  // A record that has outlived its mount is hidden too.
  const isShown = ({ path }: Directory): boolean => shown.some((one) => directoryAmong([{ path }], one));
  const placement = changing(spec.placement, 'directories', (all) =>
    all.map((one) => (isShown(one) ? one : { ...one, path: MASK })),
  );
  const sourceOf = (path: string): string =>
    shown[mounts.findIndex(({ source }) => source === path)]?.source ?? MASK;
  return {
    ...masked,
    placement: changing(placement, 'copies', (all) =>
      all.map((one) => ({ ...one, source: sourceOf(one.source) })),
    ),
  };
}

/** The tasks of a service share their spec, and the serializers of lists cache by identity. */
const maskedTasks = new WeakMap<TaskSpec, TaskSpec>();

export function maskTaskSpec(spec: TaskSpec): TaskSpec {
  return maskedTasks.getOrInsertComputed(spec, () =>
    maskPlacement(spec, hideInTask(mapContainers(spec, maskCopies), mask)),
  );
}

/** A client may have stored anything in an echo. */
function withoutEcho<T extends DockerEcho>({ dockerEcho: _echo, ...spec }: T): T {
  return spec as T;
}

/** A header for the task may be a token. Those of responses reach every client. */
export function maskRoute<T extends RouteConfig>(route: T): T {
  const masked = changing<RouteConfig, 'requestHeaders'>(route, 'requestHeaders', (all) =>
    all.map(({ name, value }) => ({ name, value: value && MASK })),
  );
  return changing(masked, 'forwardAuth', (auth) => ({ ...auth, url: maskUrl(auth.url) })) as T;
}

export function maskServiceSpec(spec: ServiceSpec): ServiceSpec {
  const masked = changing(withoutEcho(spec), 'routes', (routes) => routes.map(maskRoute));
  return { ...masked, task: maskTaskSpec(spec.task) };
}

/** Also drops the digests of what dependencies ran, against which a value could be guessed. */
function maskDependencies({ seen: _seen, ...status }: DependencyStatus): DependencyStatus {
  return changing(status, 'hold', (hold) =>
    changing(hold, 'released', (released) => changing(released, 'task', maskTaskSpec)),
  );
}

export function maskService<T extends Service>(service: T): T {
  // A value could be guessed against these digests.
  const { provenVersions: _digests, ...rest }: Service = service;
  const masked = changing<Service, 'previousSpec'>(rest, 'previousSpec', maskServiceSpec);
  return {
    ...(changing(masked, 'dependencyStatus', maskDependencies) as T),
    spec: maskServiceSpec(service.spec),
  };
}

export function maskNetworkSpec(spec: NetworkSpec): NetworkSpec {
  return changing(withoutEcho(spec), 'driverOptions', hidingValues(mask));
}

/** The path of a value that is, or has, the mask; null if there is none. */
export function maskedPath(value: unknown): string[] | null {
  if (typeof value === 'string') return value.includes(MASK) ? [] : null;
  if (typeof value !== 'object' || value === null) return null;
  for (const [key, member] of Object.entries(value)) {
    const path = maskedPath(member);
    if (path !== null) return [key, ...path];
  }
  return null;
}
