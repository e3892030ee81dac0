/** A pod as a task: one container is the main one, and the others are its init containers and sidecars. */
import { defaultTaskSpec } from '../../../../model/defaults.ts';
import { registryOf } from '../../../../model/image-reference.ts';
import { usesNodeKernel } from '../../../../model/network/engine-runtimes.ts';
import { containersOf, POD_CONTAINERS_MAX } from '../../../../model/pod.ts';
import type { PodContainer, PodOptions, PortConfig, TaskSpec } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import { NO_API } from '../kinds.ts';
import { type ContainerPort, NAMESPACE_LABEL } from '../objects.ts';
import type { Claim } from '../storage/claims.ts';
import { readContainer, type Shared } from './container.ts';
import type { PodContext } from './context.ts';
import { attachmentsOf, readHostPorts, readNames, readPorts, resolverLabels } from './network.ts';
import {
  type Amounts,
  combine,
  limitsOf,
  podRequests,
  readAmounts,
  readResources,
  reservationsOf,
} from './resources.ts';
import { readPodSecurity } from './security.ts';
import { PodVolumes } from './volumes.ts';
import { compact } from '../../../../base/compact.ts';

export interface Pod {
  /** Without its placement and restart policy. */
  readonly task: TaskSpec;
  readonly mainName: string;
  readonly ports: readonly ContainerPort[];
  readonly hostPorts: readonly PortConfig[];
  readonly claims: ReadonlySet<Claim>;
}

interface Member {
  readonly entry: PodContainer;
  readonly isInit: boolean;
  readonly runsToEnd: boolean;
  readonly requests: Amounts;
}

/** The engine's names of the runtimes whose usual RuntimeClass is called otherwise. */
const RUNTIMES = new Map([['gvisor', 'runsc']]);

/** @param mayExit whether a container that exits with code 0 stays down. */
export function readPod(pod: PodContext, mayExit: boolean): Pod {
  const { spec, containers } = pod;
  const security = readPodSecurity(spec.get('securityContext'));
  const ports = containers.flatMap(readPorts);
  const volumes = new PodVolumes(pod, security.fsGroup);
  const members = readMembers(pod, { security, volumes, ports });
  volumes.reportUnused();
  reportInapplicable(pod);

  const inits = members.filter(({ isInit }) => isInit).map(({ entry }) => entry);
  const others = members.filter(({ isInit }) => !isInit).map(({ entry }) => entry);
  const main =
    others.find(({ name }) => name === pod.annotations['kubectl.kubernetes.io/default-container']) ??
    others[0];
  if (main === undefined) throw spec.error('has no containers');
  const sidecars = others.filter((one) => one !== main).map((one) => (mayExit ? { ...one, mayExit } : one));
  const whole = readResources(spec.get('resources'));
  const requests = combine(
    combine(podRequests(members), whole.requests, Math.max),
    readAmounts(spec.get('overhead')),
  );
  if (members.length > 1 && whole.limits.size > 0)
    spec.get('resources', 'limits')?.warn('it limits the main container only; set limits on each container');
  const runtime = spec.get('runtimeClassName')?.text() || undefined;
  const engineRuntime = runtime && (RUNTIMES.get(runtime) ?? runtime);
  const task: TaskSpec = {
    ...defaultTaskSpec,
    container: {
      ...main.container,
      labels: {
        ...pod.labels,
        ...main.container.labels,
        ...resolverLabels(pod),
        [NAMESPACE_LABEL]: pod.manifest.namespace,
      },
      ...readNames(pod),
      ...compact({ sysctls: security.sysctls }),
    },
    resources: compact({
      limits: whole.limits.size === 0 ? main.limits : { ...limitsOf(whole.limits), ...main.limits },
      reservations: reservationsOf(requests),
    }),
    networks: attachmentsOf(pod),
    ...compact({
      initContainers: inits.length === 0 ? undefined : inits,
      sidecars: sidecars.length === 0 ? undefined : sidecars,
      engineRuntime,
      pod: readOptions(spec, mayExit, engineRuntime),
      discoveryVariables: (spec.get('enableServiceLinks')?.boolean() ?? true) || undefined,
    }),
  };
  reportPullSecrets(pod, task);
  return { task, mainName: main.name, ports, hostPorts: readHostPorts(pod), claims: volumes.claims };
}

function readOptions(
  spec: Field,
  mayExit: boolean,
  engineRuntime: string | undefined,
): PodOptions | undefined {
  if (!usesNodeKernel(engineRuntime)) {
    spec.get('runtimeClassName')?.warn('its containers do not restart in place: the whole pod is replaced');
    return undefined;
  }
  const ending = spec.get('restartPolicy')?.text() === 'Never' ? 'never' : 'on-failure';
  const sharesProcesses = spec.get('shareProcessNamespace')?.boolean() || undefined;
  return { restart: mayExit ? ending : 'always', ...compact({ sharesProcesses }) };
}

function readMembers(pod: PodContext, shared: Shared): Member[] {
  const { spec, containers } = pod;
  if (containers.length > POD_CONTAINERS_MAX + 1)
    throw spec.error(`has ${containers.length} containers; a task has at most ${POD_CONTAINERS_MAX + 1}`);
  const initCount = spec.list('initContainers').length;
  const names = new Set<string>();
  return containers.map((field, index): Member => {
    const name = field.required('name').text();
    if (names.has(name)) throw field.error(`another container of the pod is called "${name}"`);
    names.add(name);
    const isInit = index < initCount;
    const policy = field.get('restartPolicy');
    const isSidecar = isInit && policy?.text() === 'Always';
    if (!isSidecar) policy?.ignore("the pod's restart policy applies");
    const runsToEnd = isInit && !isSidecar;
    const { healthCheck, ...unchecked } = readContainer(field, pod, shared);
    const container = runsToEnd ? unchecked : { ...unchecked, ...compact({ healthCheck }) };
    const { requests, limits } = readResources(field.get('resources'));
    const entry = {
      name,
      container,
      ...compact({ limits: limitsOf(limits), sidecar: isSidecar || undefined }),
    };
    return { entry, isInit, runsToEnd, requests };
  });
}

function reportInapplicable({ spec }: PodContext): void {
  const unless = (key: string, usual: string): Field | undefined => {
    const field = spec.get(key);
    return field?.text() === usual || field?.text() === '' ? undefined : field;
  };
  for (const key of ['serviceAccountName', 'serviceAccount']) unless(key, 'default')?.notApplicable(NO_API);
  // This only spells out the default. A pod whose account has a role gets a warning of its own.
  unless('automountServiceAccountToken', 'false')?.notApplicable(NO_API);
  unless('schedulerName', 'default-scheduler')?.withoutEffect("swarmd's scheduler places all tasks");
  unless('hostUsers', 'true')?.ignore("user namespaces are a setting of the node's engine");
  unless('hostnameOverride', '')?.ignore('use `hostname`');
  for (const key of ['workloadRef', 'schedulingGroup']) spec.get(key)?.ignore('tasks are placed one by one');
  spec.get('os')?.notApplicable("tasks run where their image's platform fits");
  const nonEmpty = (key: string): Field | undefined =>
    spec.list(key).length > 0 ? spec.get(key) : undefined;
  nonEmpty('readinessGates')?.withoutEffect('the probes alone decide whether a task is ready');
  nonEmpty('schedulingGates')?.ignore('the tasks are placed at once');
  nonEmpty('resourceClaims')?.ignore('swarmd allocates no devices by claims');
  nonEmpty('ephemeralContainers')?.withoutEffect('debug a task with `swarmd exec`');
}

/** The managers store a login for one registry of a service, which is that of its main container. */
function reportPullSecrets({ spec, payloads, manifest, stack }: PodContext, task: TaskSpec): void {
  const [main, ...others] = new Set(containersOf(task).map(({ image }) => registryOf(image)));
  const entries = spec.list('imagePullSecrets');
  for (const origin of entries) {
    // The lookup counts as a use, so that the Secret is not reported as well.
    const name = origin.get('name')?.text() ?? '';
    const reference = { kind: 'Secret', namespace: manifest.namespace, name, origin } as const;
    const config = payloads.content(reference, '.dockerconfigjson');
    const unserved = others.find((registry) => config?.includes(registry));
    if (unserved !== undefined && stack.isStored)
      origin.warn(
        `only its login for ${main}, the main container's registry, is used; the nodes need a credential helper for ${unserved}`,
      );
  }
  if (entries.length > 0 && !stack.isStored)
    spec
      .get('imagePullSecrets')
      ?.ignore(
        'they apply only where the managers store the objects, not to a compose file or before an upgrade from 0.2.0; there, deploy with --with-registry-auth',
      );
}
