/** The host access of mounts. */
import { cleanPath, covers, type Grant } from '../../model/access/grant.ts';
import { podContainers } from '../../model/pod.ts';
import type { Annotations, ContainerSpec, Mount, ServiceSpec, TaskSpec } from '../../model/spec.ts';
import { isTemplate } from '../../model/task-template.ts';
import { isAnonymousVolume } from '../../model/volumes/mounts.ts';
import { setsOwner } from '../../model/workload/volumes.ts';
import { below, classify, each, need, type Need, type Rules } from './needs.ts';
import { literalPath, pathPattern } from './patterns.ts';

interface MountContext {
  readonly service: Annotations;
  readonly files: readonly string[];
}

const ENGINE_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'];
/** The usual places of sockets that give control of a node. A read-only mount does not keep a task from connecting. */
const SOCKETS = [
  ...['/run', '/var/run'].flatMap((run) =>
    ['docker.sock', 'containerd/containerd.sock', 'swarmd/swarmd.sock'].map((name) => `${run}/${name}`),
  ),
  '/var/lib/swarmd/swarmd.sock',
];
/** Options of a tmpfs volume. Others, such as `bind`, are flags that make the kernel ignore the type. */
const TMPFS_OPTION = /^(?:(?:size|uid|gid|mode|nr_inodes)=\w+%?|r[ow]|(?:no)?(?:exec|atime)|nosuid|nodev|)$/;

export function bindNeeds(path: string, readOnly: boolean): Need[] {
  if (ENGINE_SOCKETS.includes(path)) return [need('engine-socket')];
  const tree: Grant = { kind: 'bind', value: path.endsWith('/*') ? path : cleanPath(`${path}/*`) };
  const hasSocket =
    /\/(?:docker|containerd|swarmd)\.sock$/.test(path) ||
    SOCKETS.some((value) => covers(tree, { kind: 'bind', value }));
  return [
    { setting: '', grant: { kind: 'bind', value: path, readOnly } },
    ...(hasSocket
      ? [{ ...need('engine-socket'), why: `${path} has the socket of the engine or of swarmd` }]
      : []),
  ];
}

/** Where the container gets files from the worker. */
export function filePaths({ secrets, configs, dns, liveDirectories = {} }: ContainerSpec): string[] {
  const pathsOf = (references: typeof secrets | typeof configs, base: string): string[] =>
    references.flatMap(({ file: { name }, directory, variable }) => {
      if (variable === true) return [];
      // An executable file is mounted by itself, also where another mount lies inside its directory.
      if (directory !== undefined) return [directory, `${directory}/${name}`];
      return name.startsWith('/') ? name : `${base}/${name}`;
    });
  return [
    ...pathsOf(secrets, '/run/secrets'),
    ...pathsOf(configs, ''),
    ...Object.keys(liveDirectories),
    ...(dns === undefined ? [] : ['/etc/resolv.conf']),
  ].map(cleanPath);
}

/**
 * The worker creates the mount point of a file inside a read-only mount, which writes to the host. With shared
 * propagation, the container's other mounts inside this one cover the host's directories.
 */
function isReadOnly({ readOnly, bind, bindPropagation, target }: Mount, files: readonly string[]): boolean {
  if (!readOnly || bind?.readOnlyNonRecursive === true || bindPropagation?.endsWith('shared')) return false;
  if (isTemplate(target)) return files.length === 0;
  const directory = cleanPath(`/${target}`).replace(/\/?$/, '/');
  return !files.some((path) => path.startsWith(directory));
}

/** The containers of a pod that may get a mount of the main one. */
export function podBorrowers(task: TaskSpec): ContainerSpec[] {
  return podContainers(task)
    .map(({ container }) => container)
    .filter(({ mounts }) => mounts.some(isAnonymousVolume));
}

/** What the read-only bind mounts of the main container need because the `borrowers` have files inside them. */
export function lentMountNeeds(service: ServiceSpec, borrowers: readonly ContainerSpec[]): Need[] {
  if (!service.task.container.mounts.some(({ type }) => type === 'bind')) return [];
  const files = borrowers.flatMap(filePaths);
  const needs = each(service.task.container.mounts, (mount) =>
    mount.type === 'bind' && isReadOnly(mount, []) && !isReadOnly(mount, files)
      ? bindNeeds(pathPattern(mount.source ?? '', service), false)
      : [],
  );
  const why = `another container has a secret or config inside this mount of ${service.name}`;
  return below('task.container.mounts', needs).map((one) => ({ why, ...one }));
}

/** Whether a task can change its volume. The worker sets an owner and creates a subpath even for a read-only mount. */
export function writesVolume(mount: Mount): boolean {
  return !mount.readOnly || setsOwner(mount) || (mount.group ?? mount.volume?.subpath) !== undefined;
}

type VolumeOptions = NonNullable<Mount['volume']>;

function isLocal({ driver = '' }: VolumeOptions): boolean {
  return driver === '' || driver === 'local';
}

/** The local driver passes `type`, `device` and `o` to mount(2). */
function localVolumeNeeds(options: Readonly<Record<string, string>>): Need[] {
  const { type = '', device = '', o = '', size: _quota, ...others } = options;
  const flags = o.split(',').map((flag) => flag.trim());
  if (Object.keys(others).length > 0) return [need('volume-type', '*')];
  if (flags.includes('bind') || flags.includes('rbind')) return bindNeeds(literalPath(device), false);
  const isPlain = type === '' && device === '' && o === '';
  if (isPlain || (type === 'tmpfs' && flags.every((flag) => TMPFS_OPTION.test(flag)))) return [];
  return [need('volume-type', type === '' ? '*' : type)];
}

const volumeRules: Rules<VolumeOptions, null> = {
  noCopy: 'safe',
  labels: 'reference',
  driver: (driver, volume) => (isLocal(volume) ? [] : [need('volume-driver', driver)]),
  driverOptions: (options, volume) => (isLocal(volume) ? localVolumeNeeds(options) : []),
  // The engine or the worker keeps it inside the volume.
  subpath: 'safe',
  scope: 'safe',
  memory: 'safe',
  // The worker changes only plain local volumes, never one that is backed by a path of the host.
  uid: 'safe',
  gid: 'safe',
  mode: 'safe',
};

/** The host access that a volume gets when it is created with these options. */
export function volumeNeeds(volume: VolumeOptions): Need[] {
  return classify(volumeRules, volume, null);
}

const sourceNeeds: Readonly<Record<Mount['type'], (mount: Mount, context: MountContext) => Need[]>> = {
  bind: (mount, { service, files }) =>
    bindNeeds(
      pathPattern(mount.source ?? '', service),
      isReadOnly(mount, files) && mount.bind?.selinux === undefined,
    ),
  // Its name is a reference.
  volume: () => [],
  tmpfs: () => [],
  image: () => [],
};

/** `readOnlyNonRecursive` and `selinux` count towards the source's need: both can change its files. */
const bindRules: Rules<NonNullable<Mount['bind']>, null> = {
  createMountpoint: 'safe',
  nonRecursive: 'safe',
  selinux: 'safe',
  readOnlyNonRecursive: 'safe',
  readOnlyForceRecursive: 'safe',
};

const tmpfsRules: Rules<NonNullable<Mount['tmpfs']>, null> = {
  sizeBytes: 'safe',
  mode: 'safe',
  options: 'safe',
};

const mountRules: Rules<Mount, MountContext> = {
  type: 'safe',
  source: (_source, mount, context) => sourceNeeds[mount.type](mount, context),
  target: 'safe',
  readOnly: 'safe',
  // It counts towards the source's need.
  bindPropagation: 'safe',
  bind: (bind) => classify(bindRules, bind, null),
  consistency: 'safe',
  // Only for what the task may write anyway.
  group: 'safe',
  volume: volumeNeeds,
  tmpfs: (tmpfs) => classify(tmpfsRules, tmpfs, null),
};

export function mountNeeds(mount: Mount, context: MountContext): Need[] {
  return classify(mountRules, mount, context);
}
