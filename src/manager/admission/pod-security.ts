/**
 * Holds a direct change of a Kubernetes workload's service to its namespace's Pod Security level (ADR 151).
 * Invariant: only what the change adds is judged. A claim's PersistentVolume, for example, is a bind mount in
 * the service, and no violation.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import { capabilityName } from '../../model/access/grant.ts';
import { violationsOf } from '../../model/kubernetes/pod-security.ts';
import { allMounts, containersOf, podContainers } from '../../model/pod.ts';
import type { ContainerSpec, ServiceSpec, TaskSpec } from '../../model/spec.ts';
import { kubernetesIndex } from '../state/kubernetes-index.ts';
import { enforcedStandards } from '../state/pod-security.ts';
import type { Proposal } from './proposal.ts';
import { ProposedState } from './proposed-state.ts';

export function checkServiceSecurity({ view, changes }: Proposal): SwarmdError | null {
  for (const { table, before, after } of changes) {
    if (table !== 'service' || before === null || after === null || after.spec.selector) continue;
    const owner = view.derived(kubernetesIndex).ownerOf(before.spec.name);
    if (owner === undefined) continue;
    for (const standard of enforcedStandards(view, owner)) {
      // A service that is written with its object is judged by that object.
      if (changes.some(({ id }) => id === owner.id)) break;
      const state = new ProposedState(view, changes);
      const known = violationsOf(asPod(state, before.spec, before.spec), standard);
      const added = violationsOf(asPod(state, after.spec, before.spec), standard).filter(
        (one) => !known.includes(one),
      );
      if (added.length > 0)
        return new SwarmdError(
          'PERMISSION_DENIED',
          `with this change, ${owner.kind} ${owner.name} violates PodSecurity "${standard.name}" of namespace ${owner.namespace}: ${added.join(', ')}`,
        );
    }
  }
  return null;
}

/** The service in the terms of the standards. Its lists have only the items that `before` lacks. */
function asPod(state: ProposedState, spec: ServiceSpec, before: ServiceSpec): object {
  const added = <T>(list: (one: ServiceSpec) => readonly T[]): T[] => {
    const known = list(before);
    return list(spec).filter((item) => !known.some((one) => deepEqual(one, item)));
  };
  const { task } = spec;
  const all = containersOf(task);
  const ports = added(({ endpoint }) =>
    endpoint.ports.flatMap((one) =>
      one.publishMode === 'host' ? { hostPort: one.publishedPort || 'any' } : [],
    ),
  );
  const sysctls = added((one) => containersOf(one.task).flatMap((own) => Object.keys(own.sysctls ?? {})));
  const capabilities = added((one) => containersOf(one.task).flatMap(capabilitiesOf));
  const containers = [{ name: spec.name, container: task.container, ports }, ...podContainers(task)].map(
    ({ container, ...rest }) => ({ ...rest, securityContext: contextOf(task, container, capabilities) }),
  );
  return {
    spec: {
      hostNetwork: task.networks.some(({ target }) => state.get('network', target)?.spec.driver === 'host'),
      hostPID: all.some(({ pid }) => pid === 'host'),
      hostIPC: all.some(({ ipc }) => ipc === 'host'),
      securityContext: { sysctls: sysctls.map((name) => ({ name })) },
      volumes: added(volumesOf),
      containers,
    },
  };
}

function capabilitiesOf({ capabilityAdd = [] }: ContainerSpec): string[] {
  return capabilityAdd.map(capabilityName);
}

/** Devices and the engine's socket are paths of the host too. */
function volumesOf({ task }: ServiceSpec): object[] {
  const mounted = allMounts(task).flatMap(({ type, source, volume }): object[] => {
    const { device, type: fileSystem = '', o = '' } = volume?.driverOptions ?? {};
    if (type === 'bind') return [{ hostPath: source }];
    if (device === undefined) return [];
    return [
      /^(?:nfs4?|cifs)$/.test(fileSystem) && !o.includes('bind') ? { nfs: device } : { hostPath: device },
    ];
  });
  const devices = containersOf(task).flatMap((one) => one.devices ?? []);
  return [
    ...mounted,
    ...devices.map(({ source }) => ({ hostPath: source })),
    ...(task.apiAccess ? [{ hostPath: 'docker.sock' }] : []),
  ];
}

function contextOf(task: TaskSpec, container: ContainerSpec, newCapabilities: readonly string[]): object {
  const { noNewPrivileges, seccomp, appArmor, seLinux } = container.privileges ?? {};
  const [user = ''] = (container.user ?? '').split(':');
  return {
    privileged: container.privileged === true || task.runtime === 'process',
    allowPrivilegeEscalation: noNewPrivileges !== true,
    capabilities: {
      add: capabilitiesOf(container).filter((name) => newCapabilities.includes(name)),
      drop: container.capabilityDrop?.map(capabilityName),
    },
    runAsNonRoot: container.nonRoot === true || Number(user) > 0,
    runAsUser: user === 'root' ? 0 : user || undefined,
    seccompProfile: { type: (seccomp?.mode ?? 'default') === 'default' ? 'RuntimeDefault' : 'Unconfined' },
    appArmorProfile: { type: appArmor === 'disabled' ? 'Unconfined' : 'RuntimeDefault' },
    seLinuxOptions: seLinux?.disable ? { type: 'spc_t' } : seLinux,
  };
}
