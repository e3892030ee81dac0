/** Reads a pod: its first container is the task's main one, and the others are sidecars. */
import { defaultContainerSpec, defaultTaskSpec } from '../../../model/defaults.ts';
import type { ContainerSpec, PodContainer } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import { readContainerCheck } from './checks.ts';
import { readPlacement } from './constraints.ts';
import { readEnvironment, resourceVariables, scriptCommand, taskText, taskVariables } from './environment.ts';
import { imageSettings, readImage, readLinuxInfo, readTty, reportPullSecret } from './image.ts';
import { readNetworking } from './networks.ts';
import {
  readLimits,
  readResources,
  readRestartPolicy,
  reportSchedulerSettings,
  reservationOf,
  type Resources,
} from './policies.ts';
import { endpointVariables, type Port, readEndpoints } from './ports.ts';
import {
  persistentVolume,
  Sandbox,
  type SecretFinder,
  secretFinder,
  taskVolume,
  volumeKey,
} from './sandbox.ts';
import { durationMs, filled } from './values.ts';
import type { Context, Workload } from './workload.ts';
import { compact, omitEmptyList } from '../../../base/compact.ts';

/** Mounts one of the pod's volumes in a container. */
type Mounter = (sandbox: Sandbox, path: string, readOnly: boolean) => void;

/** What the containers of a pod share. */
interface Pod {
  readonly field: Field;
  readonly isProcess: boolean;
  readonly ports: readonly Port[];
  readonly variables: readonly (readonly [string, string])[];
  readonly volumes: ReadonlyMap<string, Mounter>;
  readonly findSecret: SecretFinder;
}

export function readPod(context: Context): Workload {
  const { definition, key, stack } = context;
  const { field, id } = definition;
  const scheduling = field.get('scheduling');
  field.get('version')?.accept();
  for (const owner of [field, scheduling]) reportSchedulerSettings(owner);
  field.get('linuxInfo')?.ignore('set it on each container');
  field.get('legacySharedCgroups')?.notApplicable('each container has limits of its own');
  const fields = field.list('containers');
  const isProcess = isOfProcesses(field, fields);
  const networking = readNetworking(field);
  const ports = readEndpoints(fields, networking);
  const labels = readLabels(field);
  const findSecret = secretFinder(field, stack);
  const volumes = new Map(field.list('volumes').map((one) => readVolume(one, findSecret, context)));
  const variables = [...taskVariables(id, labels, isProcess), ...endpointVariables(ports)];
  const pod: Pod = { field, isProcess, ports, variables, volumes, findSecret };
  const resources = fields.map((one) => readResources(one.get('resources')));
  const containers = fields.map((one, index) => readContainer(one, resources[index] as Resources, pod));
  const [main, ...sidecars] = containers as [PodContainer, ...PodContainer[]];
  const task = compact({
    ...defaultTaskSpec,
    runtime: isProcess ? ('process' as const) : ('docker' as const),
    container: main.container,
    // Mesos ends a pod when a container fails, but not when it finishes.
    pod: sidecars.length === 0 ? undefined : ({ restart: 'whole-task' } as const),
    sidecars: omitEmptyList(sidecars.map((one) => ({ ...one, mayExit: true }))),
    resources: { reservations: reservationOf(resources), limits: main.limits ?? {} },
    restart: readRestartPolicy(scheduling?.get('backoff'), ['backoff', 'backoffFactor', 'maxLaunchDelay']),
    placement: readPlacement(scheduling?.get('placement'), stack.fullName(key)),
  });
  const scaling = field.get('scaling');
  scaling?.get('kind')?.choice(['fixed']);
  scaling?.get('maxInstances')?.notApplicable('a quota limits how far a stack is scaled');
  const replicas = scaling?.get('instances')?.integer() ?? 1;
  const upgradeStrategy = scheduling?.get('upgrade');
  return { ...context, task, aliases: [], links: [], labels, replicas, networking, ports, upgradeStrategy };
}

/** The pods in the manuals of Marathon and DC/OS have `"labels": {"values": {}}` for none. */
function readLabels(pod: Field): Record<string, string> {
  const values = pod.get('labels', 'values');
  const entries = pod.get('labels')?.entries() ?? [];
  const isWrapped = entries.length === 1 && values?.node.kind === 'mapping';
  return (isWrapped ? values : pod.get('labels'))?.textMap() ?? {};
}

function isOfProcesses(pod: Field, containers: readonly Field[]): boolean {
  if (containers.length === 0) throw pod.error('a pod needs a container');
  const bare = containers.filter((one) => one.get('image') === undefined);
  if (bare[0] !== undefined && bare.length < containers.length)
    throw bare[0].error(
      'has no image, unlike others in its pod; a task has only containers or only processes',
    );
  return bare.length > 0;
}

function readVolume(volume: Field, findSecret: SecretFinder, { key, stack }: Context): [string, Mounter] {
  const name = volume.required('name').text();
  const [secret, persistent, host] = [volume.get('secret'), volume.get('persistent'), filled(volume, 'host')];
  const external = volume.get('external');
  if (external !== undefined) throw external.error('swarmd has no CSI volumes');
  if (secret !== undefined) return [name, (sandbox, path) => sandbox.addSecret(findSecret(secret), path)];
  const source = persistent
    ? persistentVolume(persistent, `${key}-${name}`, stack)
    : taskVolume(`pod-${volumeKey(name)}`);
  return [
    name,
    (sandbox, path, readOnly) => sandbox.mount(host ? sandbox.hostPath(host.text()) : source, path, readOnly),
  ];
}

function readContainer(field: Field, resources: Resources, pod: Pod): PodContainer {
  const { isProcess } = pod;
  const name = field.required('name').text();
  const sandbox = new Sandbox(isProcess, `sandbox-${volumeKey(name)}`, field.list('artifacts'));
  for (const mount of field.list('volumeMounts')) {
    const volume = mount.required('name');
    const mountIn = pod.volumes.get(volume.text());
    if (mountIn === undefined) throw volume.error(`the pod has no volume '${volume.text()}'`);
    mountIn(sandbox, mount.required('mountPath').text(), mount.get('readOnly')?.boolean() ?? false);
  }
  const generated = [
    ...pod.variables,
    ...resourceVariables('MARATHON_CONTAINER', resources),
    ['MARATHON_CONTAINER_ID', name] as const,
  ];
  const written = [pod.field.get('environment'), field.get('environment')];
  const { env, secrets } = readEnvironment(generated, written, pod.findSecret, sandbox);
  const command = readCommand(field, isProcess, sandbox);
  const files = sandbox.settings();
  const image = field.get('image');
  image?.get('kind')?.choice(['DOCKER']);
  image?.get('labels')?.notApplicable('they select an AppC image');
  reportPullSecret(image);
  const podUser = filled(pod.field, 'user');
  const container: ContainerSpec = compact({
    ...defaultContainerSpec,
    image: image === undefined ? '' : readImage(image.required('id')),
    ...command,
    ...files,
    ...(isProcess ? {} : imageSettings(resources.gpus)),
    ...readLinuxInfo(field.get('linuxInfo'), isProcess),
    env,
    secrets: [...files.secrets, ...secrets],
    labels: field.get('labels')?.textMap() ?? {},
    user: (filled(field, 'user') ?? podUser)?.text(),
    tty: readTty(field, isProcess),
    pullPolicy: image?.get('forcePull')?.boolean() === true ? 'always' : undefined,
    stopGraceMs: durationMs(
      field.get('lifecycle'),
      'killGracePeriodSeconds',
      defaultContainerSpec.stopGraceMs / 1000,
    ),
    probes: readContainerCheck(field, pod.ports),
  });
  return { name, container, limits: readLimits(field, resources) };
}

function readCommand(
  field: Field,
  isProcess: boolean,
  sandbox: Sandbox,
): Pick<ContainerSpec, 'command' | 'args'> {
  const exec = field.get('exec');
  if (exec === undefined) {
    if (isProcess) throw field.error('needs exec or image');
    return {};
  }
  const overrides = exec.get('overrideEntrypoint')?.boolean() ?? false;
  const command = exec.required('command');
  const shell = command.get('shell');
  if (shell !== undefined)
    return { command: scriptCommand(taskText(shell, sandbox), isProcess ? 'process' : 'mesos', sandbox) };
  const argv = command
    .required('argv')
    .items()
    .map((one) => taskText(one, sandbox));
  return overrides ? { command: argv } : { args: argv };
}
