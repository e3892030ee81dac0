/** Rejects settings that the process runtime does not support. */
import type { Problems } from './schema.ts';
import type { ContainerSpec, Mount, TaskSpec } from '../spec.ts';

const USE_DOCKER = 'use runtime docker for that';

/** Checks that a task uses only settings that the process runtime supports. */
export function checkProcessSpec(spec: TaskSpec, path: string, problems: Problems): void {
  const { container, logDriver } = spec;
  const at = `${path}.container`;
  if ((container.command ?? []).length + (container.args ?? []).length === 0)
    problems.push(`${at}.command: the process runtime needs a command to run`);
  for (const [field, isSet, why] of unsupportedSettings(container)) {
    if (isSet) problems.push(`${at}.${field}: a process task ${why}; ${USE_DOCKER}`);
  }
  for (const [index, mount] of container.mounts.entries())
    checkMount(mount, `${at}.mounts[${index}]`, problems);
  const relative = container.mounts
    .map(({ target }) => target.replace(/\/$/, ''))
    .filter((one) => !one.startsWith('/'));
  const nested = relative.find((one) => relative.some((other) => one.startsWith(`${other}/`)));
  if (nested !== undefined) problems.push(`${at}.mounts: ${nested} is inside another mount of the process`);
  checkLogDriver(logDriver, `${path}.logDriver`, problems);
  if (spec.resources.limits?.swappiness !== undefined)
    problems.push(`${path}.resources.limits.swappiness: not supported for process tasks; ${USE_DOCKER}`);
}

function checkMount(
  { type, source = '', bindPropagation, volume = {} }: Mount,
  path: string,
  problems: Problems,
): void {
  if (type === 'image') problems.push(`${path}: a process task has no images; bind a directory of its node`);
  if (type === 'volume' && source === '')
    problems.push(`${path}: a process task has no anonymous volumes; name it, or use a task volume`);
  for (const name of ['driver', 'driverOptions', 'subpath', 'memory'] as const) {
    if (volume[name] !== undefined && !(name === 'driver' && volume.driver === 'local'))
      problems.push(`${path}.volume.${name}: a volume of a process task is a plain directory; ${USE_DOCKER}`);
  }
  if (bindPropagation !== undefined && !bindPropagation.endsWith('private'))
    problems.push(`${path}.bindPropagation: mounts of a process task are private`);
}

function unsupportedSettings(spec: ContainerSpec): readonly [field: string, isSet: boolean, why: string][] {
  const { privileges = {} } = spec;
  return [
    ['tty', spec.tty === true, 'cannot have a terminal, because it outlives the daemon'],
    ['openStdin', spec.openStdin === true, 'has no input, because it outlives the daemon'],
    ['capabilityAdd', (spec.capabilityAdd ?? []).length > 0, 'has the capabilities of its user'],
    ['capabilityDrop', (spec.capabilityDrop ?? []).length > 0, 'has the capabilities of its user'],
    ['sysctls', Object.keys(spec.sysctls ?? {}).length > 0, 'shares the kernel settings of its node'],
    ['devices', (spec.devices ?? []).length > 0, 'sees the devices of its node as they are'],
    ['deviceRequests', (spec.deviceRequests ?? []).length > 0, 'sees the devices of its node as they are'],
    ['shmSizeBytes', spec.shmSizeBytes !== undefined, 'shares /dev/shm with its node'],
    ['ipc', spec.ipc === 'none' || spec.ipc === 'shareable', `cannot have ipc mode ${spec.ipc}`],
    ['isolation', (spec.isolation ?? 'default') !== 'default', 'cannot have Windows isolation'],
    [
      'privileges',
      (privileges.seccomp?.mode ?? 'default') === 'custom' ||
        privileges.seLinux !== undefined ||
        privileges.credentialSpec !== undefined,
      'cannot have a security profile',
    ],
  ];
}

function checkLogDriver(driver: TaskSpec['logDriver'], path: string, problems: Problems): void {
  if (driver === undefined) return;
  if (!['', 'json-file', 'local', 'none'].includes(driver.name)) {
    problems.push(
      `${path}.name: the output of a process task is kept in files (json-file, local or none), not by ${driver.name}`,
    );
  }
  for (const [name, value] of Object.entries(driver.options)) {
    const isKnown =
      (name === 'max-size' && /^\d{1,9}[kmg]?b?$/i.test(value)) ||
      (name === 'max-file' && /^[1-9]\d{0,3}$/.test(value));
    if (!isKnown)
      problems.push(`${path}.options: invalid option "${name}=${value}": use max-size=10m or max-file=3`);
  }
}
