/** Validation rules for task volumes, owners of volumes, directories of secrets and configs, and artifacts. */
import { deepEqual } from '../../../base/deep-equal.ts';
import { podLists } from '../../pod.ts';
import type { ContainerSpec, Mount, TaskSpec } from '../../spec.ts';
import { isNamedVolume, isTaskVolume } from '../../volumes/mounts.ts';
import { setsOwner, VOLUME_SETTINGS, volumeKey } from '../../workload/volumes.ts';
import type { Problems } from '../schema.ts';

const TASK_VOLUME_NAME = /^[A-Za-z0-9][\w.-]{0,127}$/;

/** Checks what all containers of a task store. `path` is that of the task. */
export function checkStorage(spec: TaskSpec, path: string, problems: Problems): void {
  const containers = [
    [spec.container, `${path}.container`] as const,
    ...podLists.flatMap((list) =>
      (spec[list] ?? []).map(({ container }, i) => [container, `${path}.${list}[${i}].container`] as const),
    ),
  ];
  const stated = new Map<string, unknown>();
  for (const [container, at] of containers) {
    for (const [index, mount] of container.mounts.entries()) {
      checkVolume(mount, `${at}.mounts[${index}]`, problems);
      checkAgreement(mount, stated, `${at}.mounts[${index}]`, problems);
    }
    checkDirectories(container, at, problems);
    checkLiveFiles(container, spec.runtime, at, problems);
    checkArtifacts(container, spec.runtime, at, problems);
  }
}

/** Whether `path` names something below a directory, in plain parts. */
export function isPathBelow(path: string): boolean {
  return !path.includes('\0') && path.split('/').every((part) => !['', '.', '..'].includes(part));
}

function checkVolume(mount: Mount, path: string, problems: Problems): void {
  const { source = '', volume = {} } = mount;
  if (mount.group !== undefined && !isNamedVolume(mount) && (mount.type !== 'bind' || mount.readOnly))
    problems.push(`${path}.group: only for a named volume, or a bind mount that can be written`);
  if (!isTaskVolume(mount)) {
    if (volume.memory !== undefined) problems.push(`${path}.volume.memory: only for a task volume`);
    if (source === '' && setsOwner(mount))
      problems.push(`${path}.volume: an owner or mode requires a named volume or a task volume`);
    return;
  }
  if (!TASK_VOLUME_NAME.test(source))
    problems.push(
      `${path}.source: invalid name of a task volume '${source}' (up to 128 letters, digits, '_', '.', '-')`,
    );
  for (const name of ['driver', 'driverOptions'] as const) {
    if (volume[name] !== undefined) problems.push(`${path}.volume.${name}: a task volume has no driver`);
  }
}

function checkAgreement(mount: Mount, stated: Map<string, unknown>, path: string, problems: Problems): void {
  const key = volumeKey(mount);
  for (const name of key === null ? [] : VOLUME_SETTINGS) {
    const value = mount.volume?.[name];
    if (value !== undefined && !deepEqual(stated.getOrInsert(`${name}/${key}`, value), value))
      problems.push(`${path}.volume.${name}: another mount of volume ${mount.source} sets another ${name}`);
  }
}

const withoutSlash = (path: string): string => path.replace(/\/+$/, '');

function checkDirectories(spec: ContainerSpec, path: string, problems: Problems): void {
  const targets = new Set(spec.mounts.map(({ target }) => withoutSlash(target)));
  const files = new Map<string, string>();
  const parents = new Map<string, string>();
  for (const list of ['secrets', 'configs'] as const) {
    for (const [index, { name, file, variable, directory }] of spec[list].entries()) {
      if (directory === undefined) continue;
      const at = `${path}.${list}[${index}]`;
      const root = withoutSlash(directory);
      if (variable === true) problems.push(`${at}.directory: a variable has no directory`);
      if (!root.startsWith('/') || !isPathBelow(root.slice(1)))
        problems.push(`${at}.directory: '${directory}' must be an absolute path below /, without . or ..`);
      if (targets.has(root)) problems.push(`${at}.directory: ${directory} is also the target of a mount`);
      if (!isPathBelow(file.name)) {
        problems.push(`${at}.file.name: '${file.name}' must be a relative path inside ${directory}`);
        continue;
      }
      const own = `${root}/${file.name}`;
      const above = Array.from(own.matchAll(/\//g), (slash) => own.slice(0, slash.index));
      const other = parents.get(own) ?? [own, ...above].map((one) => files.get(one)).find(Boolean);
      if (other !== undefined)
        problems.push(`${at}.file.name: '${other}' and '${name}' have a conflicting target: '${own}'`);
      files.set(own, name);
      for (const parent of above) parents.set(parent, name);
    }
  }
}

function checkLiveFiles(
  { liveDirectories = {}, keptSources, mounts, secrets, configs }: ContainerSpec,
  runtime: TaskSpec['runtime'],
  path: string,
  problems: Problems,
): void {
  for (const directory of Object.keys(liveDirectories)) {
    const at = `${path}.liveDirectories`;
    if (runtime === 'process') problems.push(`${at}: only for containers`);
    if (!directory.startsWith('/') || !isPathBelow(directory.slice(1)))
      problems.push(`${at}: '${directory}' must be an absolute path below /, without . or .. or a final /`);
    const inside = [...secrets, ...configs].filter((one) => one.directory === directory);
    for (const { file } of inside.filter((one) => one.file.name.startsWith('..')))
      problems.push(`${at}: the name of the file '${file.name}' in ${directory} must not start with ..`);
  }
  // Such a mount stands for files that are absent, and comes and goes under a task.
  for (const [index, mount] of mounts.entries()) {
    const isListed = [liveDirectories, keptSources ?? {}].some((one) => Object.hasOwn(one, mount.target));
    if (isListed && !(isTaskVolume(mount) && mount.readOnly))
      problems.push(`${path}.mounts[${index}].target: ${mount.target} is a place of secrets and configs`);
    if (mount.group !== undefined && runtime === 'process')
      problems.push(`${path}.mounts[${index}].group: only for containers`);
  }
  if (keptSources === undefined && [...secrets, ...configs].some(({ onChange }) => onChange === 'keep'))
    problems.push(`${path}.keptSources: it is needed for a secret or config that a task keeps`);
}

function checkArtifacts(
  { artifacts = [], artifactsDirectory, mounts, configs }: ContainerSpec,
  runtime: TaskSpec['runtime'],
  path: string,
  problems: Problems,
): void {
  const at = `${path}.artifactsDirectory`;
  if (artifactsDirectory !== undefined) {
    const mount = mounts.find(({ target }) => withoutSlash(target) === withoutSlash(artifactsDirectory));
    if (runtime === 'process') problems.push(`${at}: a process gets its artifacts in its own directory`);
    else if (mount === undefined || !isTaskVolume(mount) || mount.volume?.subpath !== undefined)
      problems.push(`${at}: '${artifactsDirectory}' must be the target of a task volume without a subpath`);
  }
  // A container without the directory gets no artifacts.
  if (runtime === 'docker' && artifactsDirectory === undefined) return;
  for (const [index, { source, executable, unpack }] of artifacts.entries()) {
    const config = source.startsWith('config:') ? source.slice('config:'.length) : null;
    if (config !== null && !configs.some(({ name }) => name === config))
      problems.push(
        `${path}.artifacts[${index}].source: the service uses no config ${config}; add it to its configs`,
      );
    if (executable === true && unpack === true)
      problems.push(`${path}.artifacts[${index}].unpack: an executable is not unpacked`);
  }
}
