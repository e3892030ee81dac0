/** Validation rules for settings that only containers have: privileges, devices, namespaces and mount options. */
import { nearestName } from '../../base/nearest-name.ts';
import type { Problems } from './schema.ts';
import { imageReferenceProblem } from '../image-reference.ts';
import { isPullPolicy, PULL_POLICIES } from '../workload/pull-policy.ts';
import type {
  ContainerSpec,
  DeviceMapping,
  DeviceRequest,
  Mount,
  Privileges,
  ResourceAmount,
  TaskSpec,
} from '../spec.ts';

const ENGINE_ONLY = [
  'clearArgs',
  'nonRoot',
  'pullPolicy',
  'privileged',
  'privileges',
  'isolation',
  'shmSizeBytes',
  'devices',
  'deviceRequests',
  'ipc',
  'pid',
] as const satisfies (keyof ContainerSpec)[];

/** Checks a container's engine settings. */
export function checkEngineSettings(
  spec: ContainerSpec,
  runtime: 'docker' | 'process',
  path: string,
  problems: Problems,
): void {
  if (runtime === 'process') {
    for (const name of ENGINE_ONLY) {
      if (spec[name] !== undefined) {
        problems.push(`${path}.${name}: the process runtime has no such setting; use runtime docker`);
      }
    }
    return;
  }
  if (spec.pullPolicy !== undefined && !isPullPolicy(spec.pullPolicy))
    problems.push(`${path}.pullPolicy: invalid pull policy '${spec.pullPolicy}': use ${PULL_POLICIES}`);
  if (spec.privileges !== undefined) checkPrivileges(spec.privileges, `${path}.privileges`, problems);
  for (const [index, device] of (spec.devices ?? []).entries()) {
    checkDevice(device, `${path}.devices[${index}]`, problems);
  }
  for (const [index, request] of (spec.deviceRequests ?? []).entries()) {
    checkDeviceRequest(request, `${path}.deviceRequests[${index}]`, problems);
  }
}

/** Checks the name of the engine's runtime. Whether a node has it is up to the scheduler. */
export function checkEngineRuntime(
  { runtime, engineRuntime }: TaskSpec,
  path: string,
  problems: Problems,
): void {
  if (engineRuntime === undefined) return;
  if (runtime === 'process')
    problems.push(`${path}: the process runtime has no such setting; use runtime docker`);
  else if (!/^[A-Za-z0-9][\w.-]{0,127}$/.test(engineRuntime))
    problems.push(
      `${path}: invalid runtime '${engineRuntime}': use a name that the engine lists, such as runc`,
    );
  else {
    const meant = nearestName(engineRuntime, ['docker', 'process']);
    if (meant !== null) problems.push(`${path}: unknown runtime '${engineRuntime}'; did you mean ${meant}?`);
  }
}

function checkPrivileges(spec: Privileges, path: string, problems: Problems): void {
  const { seccomp, credentialSpec } = spec;
  if (seccomp !== undefined && (seccomp.mode === 'custom') !== (seccomp.profile !== undefined)) {
    problems.push(`${path}.seccomp: mode custom requires a profile, and other modes do not allow one`);
  }
  if (seccomp?.profile !== undefined && !isJsonObject(seccomp.profile)) {
    problems.push(
      `${path}.seccomp.profile: must be a JSON object; give the content of the profile, not its path`,
    );
  }
  if (credentialSpec !== undefined && Object.keys(credentialSpec).length !== 1) {
    problems.push(`${path}.credentialSpec: give exactly one of config, file and registry`);
  }
}

function isJsonObject(text: string): boolean {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null && !Array.isArray(value);
  } catch {
    return false;
  }
}

function checkDevice({ source, target, permissions }: DeviceMapping, path: string, problems: Problems): void {
  for (const [name, value] of Object.entries({ source, target })) {
    if (!value.startsWith('/')) problems.push(`${path}.${name}: '${value}' must be an absolute path`);
  }
  if (!/^(?!.*(.).*\1)[rwm]+$/.test(permissions)) {
    problems.push(`${path}.permissions: '${permissions}' must be a combination of r, w and m`);
  }
}

function checkDeviceRequest(request: DeviceRequest, path: string, problems: Problems): void {
  if (request.count !== 0 && request.deviceIds.length > 0) {
    problems.push(`${path}: give a count or the ids of devices, not both`);
  }
  if (request.driver === '' && request.capabilities.length === 0) {
    problems.push(`${path}.capabilities: required without a driver, for example [[gpu]]`);
  }
}

/** Checks the mount options that are specific to one mount type. */
export function checkMountDetails(mount: Mount, path: string, problems: Problems): void {
  const { type, source = '', bind, volume } = mount;
  if (type !== 'bind' && bind !== undefined) problems.push(`${path}.bind: only for type bind`);
  if (bind?.readOnlyNonRecursive === true && bind.readOnlyForceRecursive === true) {
    problems.push(`${path}.bind: readOnlyNonRecursive and readOnlyForceRecursive contradict each other`);
  }
  if (type === 'image') {
    const problem = source === '' ? 'it is missing' : imageReferenceProblem(source);
    if (problem !== null)
      problems.push(`${path}.source: an image mount needs the name of an image: ${problem}`);
  }
  const subpath = volume?.subpath;
  if (subpath === undefined) return;
  if (source === '') problems.push(`${path}.volume.subpath: requires a named volume`);
  if (subpath === '' || subpath.startsWith('/') || subpath.split('/').includes('..')) {
    problems.push(`${path}.volume.subpath: '${subpath}' must be a relative path inside the volume`);
  }
}

/** Checks the swap settings, which are valid only as limits. */
export function checkSwap(
  limits: ResourceAmount,
  reservations: ResourceAmount,
  path: string,
  problems: Problems,
): void {
  for (const name of ['swapBytes', 'swappiness'] as const) {
    if (reservations[name] !== undefined) {
      problems.push(`${path}.reservations.${name}: swap is limited, not reserved`);
    }
  }
  if ((limits.swapBytes ?? -1) !== -1 && (limits.memoryBytes ?? 0) === 0) {
    problems.push(`${path}.limits.swapBytes: requires a memory limit; set memoryBytes too`);
  }
}
