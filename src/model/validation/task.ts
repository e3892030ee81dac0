/**
 * Validation rules that span fields of a task spec: runtime, image, environment, files, mounts, resources and
 * placement.
 */
import { incompleteBundles } from '../stack/bundle.ts';
import { parseConstraint, spreadKeyProblem } from '../placement/constraint.ts';
import { MEMORY_BYTES_MIN, NANO_CPUS_MIN } from '../defaults.ts';
import type { Problems } from './schema.ts';
import { imageReferenceProblem } from '../image-reference.ts';
import { parseIpAddress } from '../network/ip-address.ts';
import { isNamesOnly } from '../network/names-only.ts';
import { checkDnsLabel, checkLabels } from './names.ts';
import { isPod, POD_CONTAINERS_MAX, podLists, sharedMount } from '../pod.ts';
import type {
  ContainerSpec,
  FileReference,
  HealthCheck,
  Mount,
  Placement,
  ResourceAmount,
  RuntimeKind,
  TaskSpec,
} from '../spec.ts';
import type { ConfigId, SecretId } from '../ids.ts';
import { checkHooks, checkMoreProbes, checkProbes } from './probes.ts';
import { checkPodOptions } from './workload/pod.ts';
import { checkProcessSpec } from './process.ts';
import { checkStorage, isPathBelow } from './workload/volumes.ts';
import { checkVariables } from './workload/variables.ts';
import { hasPlaceholder, isTemplate, templateProblem } from '../task-template.ts';
import { checkEngineRuntime, checkEngineSettings, checkMountDetails, checkSwap } from './engine-settings.ts';
import { checkPlacementRules } from './workload/placement.ts';
import { hasShortForm } from '../placement/engine-requirements.ts';
import { isNamedVolume } from '../volumes/mounts.ts';

/** Appends the problems of a task spec, each prefixed with `path`. */
export function checkTaskSpec(spec: TaskSpec, path: string, problems: Problems): void {
  checkRuntime(spec, path, problems);
  checkContainer(spec.container, spec.runtime, `${path}.container`, problems);
  checkEngineSettings(spec.container, spec.runtime, `${path}.container`, problems);
  checkEngineRuntime(spec, `${path}.engineRuntime`, problems);
  const { limits = {}, reservations = {} } = spec.resources;
  checkAmounts(limits, reservations, `${path}.resources`, problems);
  if (reservations.pids !== undefined) {
    problems.push(`${path}.resources.reservations.pids: a number of processes is limited, not reserved`);
  }
  checkPlacement(spec.placement, `${path}.placement`, problems);
  checkNetworks(spec, `${path}.networks`, problems);
  checkStorage(spec, path, problems);
  checkNamesOnly(spec, `${path}.networks`, problems);
  if (isPod(spec)) checkPod(spec, path, problems);
}

function checkAmounts(
  limits: ResourceAmount,
  reservations: ResourceAmount,
  path: string,
  problems: Problems,
): void {
  checkAmount(limits, `${path}.limits`, problems);
  checkAmount(reservations, `${path}.reservations`, problems);
  checkSwap(limits, reservations, path, problems);
  if (limits.generic !== undefined)
    problems.push(`${path}.limits.generic: generic resources are reserved, not limited`);
}

/** Settings that apply to the whole pod and belong on its main container. */
const MAIN_CONTAINER_ONLY = ['hostname', 'domainname', 'hosts', 'dns'] as const;

function checkPod(spec: TaskSpec, path: string, problems: Problems): void {
  const names = new Set<string>();
  checkPodOptions(spec, `${path}.pod`, problems);
  for (const list of podLists) {
    for (const [index, { name, container, limits = {}, sidecar = false, mayExit }] of (
      spec[list] ?? []
    ).entries()) {
      const at = `${path}.${list}[${index}]`;
      if (mayExit === true && list === 'initContainers')
        problems.push(`${at}.mayExit: only for a sidecar that starts with the main container`);
      if (names.size === POD_CONTAINERS_MAX)
        problems.push(`${at}: a task has ${POD_CONTAINERS_MAX} init containers and sidecars at most`);
      checkDnsLabel(name, `${at}.name`, problems);
      if (names.has(name)) problems.push(`${at}.name: another container of the task is called '${name}'`);
      names.add(name);
      checkRuntime({ ...spec, container }, at, problems);
      checkContainer(container, spec.runtime, `${at}.container`, problems);
      checkEngineSettings(container, spec.runtime, `${at}.container`, problems);
      checkAmounts(limits, {}, at, problems);
      for (const field of MAIN_CONTAINER_ONLY.filter((one) => container[one] !== undefined))
        problems.push(
          `${at}.container.${field}: this belongs to the whole task; set it on the main container`,
        );
      for (const { target } of container.mounts.filter(
        (own) => sharedMount(own, spec.container)?.type === 'tmpfs',
      ))
        problems.push(`${at}.container.mounts: the tmpfs at ${target} cannot be shared; make it a volume`);
      if (list === 'initContainers' && !sidecar && container.healthCheck !== undefined)
        problems.push(
          `${at}.container.healthCheck: an init container succeeds or fails by its exit code; omit it, or make it a sidecar`,
        );
      for (const field of ['probes', 'hooks'] as const)
        if (list === 'initContainers' && !sidecar && container[field] !== undefined)
          problems.push(
            `${at}.container.${field}: an init container just runs to its end; omit them, or make it a sidecar`,
          );
      if (list === 'sidecars' && sidecar)
        problems.push(
          `${at}.sidecar: to start it before the main container, list it among the init containers`,
        );
    }
  }
}

function checkRuntime(spec: TaskSpec, path: string, problems: Problems): void {
  const { image, command = [], args = [] } = spec.container;
  if (spec.runtime === 'process') {
    if (command.length + args.length > 0 && (command[0] ?? args[0]) === '') {
      problems.push(`${path}.container.command: the process runtime needs a command to run`);
    }
    checkProcessSpec(spec, path, problems);
    if (image !== '') {
      problems.push(
        `${path}.container.image: the process runtime takes no image; omit it or use runtime docker`,
      );
    }
    return;
  }
  if (spec.apiAccess === true)
    problems.push(`${path}.apiAccess: only for the process runtime; a container mounts the socket instead`);
  if (image === '') {
    problems.push(`${path}.container.image: an image must be given`);
    return;
  }
  const problem = imageReferenceProblem(image);
  if (problem !== null)
    problems.push(`${path}.container.image: invalid image reference '${image}': ${problem}`);
}

function checkContainer(spec: ContainerSpec, runtime: RuntimeKind, path: string, problems: Problems): void {
  checkLabels(spec.labels, `${path}.labels`, problems);
  checkVariables(spec, path, problems);
  if (spec.hostname !== undefined) checkTemplate(spec.hostname, `${path}.hostname`, problems);
  for (const part of spec.domainname?.split('.') ?? []) checkDnsLabel(part, `${path}.domainname`, problems);
  if (spec.dir !== undefined && spec.dir !== '' && !isAbsolute(spec.dir)) {
    problems.push(`${path}.dir: '${spec.dir}' must be an absolute path`);
  }
  if (spec.stopSignal !== undefined && !/^(?:[0-9]{1,2}|(?:SIG)?[A-Z][A-Z0-9+-]*)?$/i.test(spec.stopSignal)) {
    problems.push(
      `${path}.stopSignal: invalid signal '${spec.stopSignal}': use a name such as SIGTERM or a number`,
    );
  }
  if (spec.healthCheck !== undefined) checkHealthCheck(spec.healthCheck, `${path}.healthCheck`, problems);
  if (spec.probes !== undefined) checkProbes(spec.probes, `${path}.probes`, problems);
  checkMoreProbes(spec, `${path}.moreProbes`, problems);
  if (spec.hooks !== undefined) checkHooks(spec.hooks, `${path}.hooks`, problems);
  checkAddresses(spec, path, problems);
  checkMounts(spec.mounts, runtime, `${path}.mounts`, problems);
  for (const volume of incompleteBundles(spec))
    problems.push(
      `${path}.secrets: a part of the files for volume ${volume} is missing; change them with "swarmd up"`,
    );
  checkFiles(spec.secrets, `${path}.secrets`, problems);
  checkFiles(spec.configs, `${path}.configs`, problems);
  for (const [index, { name, soft, hard }] of (spec.ulimits ?? []).entries()) {
    if (hard !== -1 && (soft === -1 || soft > hard)) {
      problems.push(`${path}.ulimits[${index}]: the soft limit of ${name} is above its hard limit`);
    }
  }
}

function isAbsolute(path: string): boolean {
  return path.startsWith('/') || /^[A-Za-z]:[\\/]/.test(path) || isTemplate(path);
}

function checkTemplate(text: string, path: string, problems: Problems): void {
  const problem = isTemplate(text) ? templateProblem(text) : null;
  if (problem !== null) problems.push(`${path}: ${problem}`);
}

function checkHealthCheck(check: HealthCheck, path: string, problems: Problems): void {
  const [kind, ...rest] = check.test;
  if (kind !== undefined && !['NONE', 'CMD', 'CMD-SHELL'].includes(kind)) {
    problems.push(`${path}.test: starts with '${kind}'; the first item is NONE, CMD or CMD-SHELL`);
  } else if ((kind === 'CMD' || kind === 'CMD-SHELL') && rest.length === 0) {
    problems.push(`${path}.test: ${kind} needs a command after it`);
  }
  for (const name of ['intervalMs', 'timeoutMs', 'startPeriodMs', 'startIntervalMs'] as const) {
    const value = check[name] ?? 0;
    if (value !== 0 && value < 1) problems.push(`${path}.${name}: ${value} is below 1 ms`);
  }
}

function checkAddresses(spec: ContainerSpec, path: string, problems: Problems): void {
  for (const [index, line] of (spec.hosts ?? []).entries()) {
    const [address = '', ...names] = line.trim().split(/\s+/);
    if (names.length === 0 || (address !== 'host-gateway' && parseIpAddress(address) === null)) {
      problems.push(`${path}.hosts[${index}]: invalid hosts entry '${line}': use an address and a name`);
    }
  }
  for (const [index, address] of (spec.dns?.nameservers ?? []).entries()) {
    if (parseIpAddress(address) === null) {
      problems.push(`${path}.dns.nameservers[${index}]: invalid IP address '${address}'`);
    }
  }
}

function checkMounts(mounts: readonly Mount[], runtime: RuntimeKind, path: string, problems: Problems): void {
  const targets = new Map<string, number>();
  for (const [index, mount] of mounts.entries()) {
    const at = `${path}[${index}]`;
    checkMount(mount, runtime, at, problems);
    const target = mount.target.length > 1 ? mount.target.replace(/\/+$/, '') : mount.target;
    const earlier = targets.get(target);
    if (earlier !== undefined) {
      problems.push(
        `${at}.target: duplicate mount point: ${mount.target} is also that of ${path}[${earlier}]`,
      );
    }
    targets.set(target, index);
  }
}

const VOLUME_NAME = /^[A-Za-z0-9][A-Za-z0-9_.-]+$/;

function checkMount(mount: Mount, runtime: RuntimeKind, path: string, problems: Problems): void {
  const { type, source = '', target } = mount;
  checkTemplate(target, `${path}.target`, problems);
  checkTemplate(source, `${path}.source`, problems);
  const subpath = mount.volume?.subpath ?? '';
  if (hasPlaceholder(subpath)) checkTemplate(subpath, `${path}.volume.subpath`, problems);
  if (target !== '' && !isAbsolute(target)) {
    if (runtime === 'docker') problems.push(`${path}.target: '${target}' must be an absolute path`);
    else if (!isPathBelow(target.replace(/\/$/, '')))
      problems.push(
        `${path}.target: '${target}' must be an absolute path, or one inside the task's directory`,
      );
  }
  if (target === '/') problems.push(`${path}.target: the root directory cannot be mounted over`);
  if (type === 'bind' && !isAbsolute(source)) {
    problems.push(`${path}.source: a bind mount needs an absolute path on the node, not '${source}'`);
  }
  if (isNamedVolume(mount) && !isTemplate(source) && !VOLUME_NAME.test(source)) {
    problems.push(
      `${path}.source: invalid volume name '${source}' (two or more letters, digits, '_', '.', '-'); for a path use type bind`,
    );
  }
  if (type === 'tmpfs' && source !== '') problems.push(`${path}.source: a tmpfs mount has no source`);
  if (type !== 'bind' && mount.bindPropagation !== undefined) {
    problems.push(`${path}.bindPropagation: only for type bind`);
  }
  if (type !== 'volume' && mount.volume !== undefined) problems.push(`${path}.volume: only for type volume`);
  if (mount.bind?.selinux !== undefined && !hasShortForm(mount))
    problems.push(`${path}.bind.selinux: not with recursion, consistency or a colon in a path`);
  if (type !== 'tmpfs' && mount.tmpfs !== undefined) problems.push(`${path}.tmpfs: only for type tmpfs`);
  checkMountDetails(mount, path, problems);
}

function checkFiles(
  references: readonly FileReference<SecretId | ConfigId>[],
  path: string,
  problems: Problems,
): void {
  const targets = new Map<string, string>();
  for (const [index, { name, file, variable }] of references.entries()) {
    if (variable === true) continue;
    // Files in a directory are compared with those of the other kind too (workload/volumes.ts).
    const isAlone = references[index]?.directory === undefined;
    const earlier = isAlone ? targets.get(file.name) : undefined;
    if (earlier !== undefined) {
      problems.push(
        `${path}[${index}].file.name: '${earlier}' and '${name}' have a conflicting target: '${file.name}'`,
      );
    }
    if (isAlone) targets.set(file.name, name);
    for (const owner of ['uid', 'gid'] as const) {
      if (!/^[0-9]{1,10}$/.test(file[owner])) {
        problems.push(`${path}[${index}].file.${owner}: '${file[owner]}' must be a number`);
      }
    }
  }
}

function checkAmount(amount: ResourceAmount, path: string, problems: Problems): void {
  const { nanoCpus = 0, memoryBytes = 0, generic = {} } = amount;
  if (nanoCpus !== 0 && nanoCpus < NANO_CPUS_MIN) {
    problems.push(`${path}.nanoCpus: ${nanoCpus} is below the minimum of ${NANO_CPUS_MIN} (0.001 CPU)`);
  }
  if (memoryBytes !== 0 && memoryBytes < MEMORY_BYTES_MIN) {
    problems.push(`${path}.memoryBytes: ${memoryBytes} is below the minimum of ${MEMORY_BYTES_MIN} (4 MiB)`);
  }
  if (Object.hasOwn(generic, '')) problems.push(`${path}.generic: a generic resource needs a name`);
}

function checkPlacement(placement: Placement, path: string, problems: Problems): void {
  checkPlacementRules(placement, path, problems);
  for (const [index, text] of placement.constraints.entries()) {
    const parsed = parseConstraint(text);
    if (!parsed.ok) problems.push(`${path}.constraints[${index}]: ${parsed.reason.message}`);
  }
  for (const [index, text] of (placement.preferredConstraints ?? []).entries()) {
    const parsed = parseConstraint(text);
    if (!parsed.ok) problems.push(`${path}.preferredConstraints[${index}]: ${parsed.reason.message}`);
  }
  for (const [index, { spread }] of placement.preferences.entries()) {
    const problem = spreadKeyProblem(spread);
    if (problem !== null) problems.push(`${path}.preferences[${index}].spread: ${problem}`);
  }
  for (const [index, { service, label, topology }] of (placement.affinities ?? []).entries()) {
    const at = `${path}.affinities[${index}]`;
    if ((service === undefined) === (label === undefined))
      problems.push(`${at}: name either a service or a label of services`);
    if (label !== undefined && label.startsWith('='))
      problems.push(`${at}.label: '${label}' has no key; write key or key=value`);
    const problem = topology === undefined ? null : spreadKeyProblem(topology);
    if (problem !== null) problems.push(`${at}.topology: ${problem}`);
  }
}

/** The managers check the networks' drivers, which a spec does not state. */
function checkNamesOnly({ runtime, networks }: TaskSpec, path: string, problems: Problems): void {
  if (runtime === 'docker' && networks.length > 0 && networks.every(isNamesOnly))
    problems.push(`${path}: a container joins a network for names only from the network host; add that`);
  for (const [index, one] of networks.entries()) {
    if (isNamesOnly(one) && (one.ipv4Address ?? one.ipv6Address ?? one.driverOptions) !== undefined)
      problems.push(`${path}[${index}]: a network for names only takes no address and no driver options`);
  }
}

export function checkNetworks(spec: TaskSpec, path: string, problems: Problems): void {
  const seen = new Set<string>();
  for (const [index, { target, aliases, ipv4Address, ipv6Address }] of spec.networks.entries()) {
    if (seen.has(target)) problems.push(`${path}[${index}].target: network ${target} is listed twice`);
    seen.add(target);
    for (const [name, text, version] of [
      ['ipv4Address', ipv4Address, 4],
      ['ipv6Address', ipv6Address, 6],
    ] as const) {
      if (text === undefined || parseIpAddress(text)?.version === version) continue;
      problems.push(`${path}[${index}].${name}: invalid IPv${version} address '${text}'`);
    }
    for (const alias of aliases) {
      for (const part of alias.split('.')) checkDnsLabel(part, `${path}[${index}].aliases`, problems);
    }
  }
}
