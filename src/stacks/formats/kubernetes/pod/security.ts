/** Security contexts. A container's settings go before the pod's. */
import { effectiveCapabilities } from '../../../compose/service/capabilities.ts';
import type { ContainerSpec, Labels, Mount, Privileges } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import { compact } from '../../../../base/compact.ts';

/** What containers inherit from their pod. It is read once, so that each warning appears once. */
export interface Security {
  readonly user?: number;
  readonly group?: Field;
  readonly nonRoot?: Field;
  readonly seccomp?: 'default' | 'unconfined';
  readonly appArmor?: 'default' | 'unconfined';
  readonly seLinux?: NonNullable<Privileges['seLinux']>;
}

export interface PodSecurity extends Security {
  readonly fsGroup?: number;
  readonly groups: readonly number[];
  readonly sysctls?: Labels;
}

const ID_MAX = 2 ** 31 - 1;

export function readPodSecurity(context: Field | undefined): PodSecurity {
  if (context === undefined) return { groups: [] };
  const fsGroup = context.get('fsGroup')?.integer(0, ID_MAX);
  const groups = context.list('supplementalGroups').map((group) => group.integer(0, ID_MAX));
  const sysctls = context
    .list('sysctls')
    .map((one) => [one.required('name').text(), one.required('value').text()] as const);
  context.get('seLinuxChangePolicy')?.withoutEffect('volumes are not relabelled');
  const policy = context.get('supplementalGroupsPolicy');
  if (policy?.choiceIfSet(['Merge', 'Strict']) === 'Strict')
    policy.ignore("the user keeps its groups from the image's /etc/group");
  return {
    ...readShared(context),
    groups: fsGroup === undefined ? groups : [fsGroup, ...groups],
    ...compact({ fsGroup, sysctls: sysctls.length === 0 ? undefined : Object.fromEntries(sysctls) }),
  };
}

/** What `fsGroup` does to the content of claims. */
export function readVolumeGroup(context: Field | undefined, gid: number | undefined): Mount['group'] {
  const policy = context?.get('fsGroupChangePolicy')?.choiceIfSet(['Always', 'OnRootMismatch']);
  return gid === undefined
    ? undefined
    : { gid, when: policy === 'OnRootMismatch' ? 'root-mismatch' : 'always' };
}

function readShared(context: Field): Security {
  context.get('windowsOptions')?.notApplicable('nodes run Linux');
  const options = context.get('seLinuxOptions');
  const [user, role, type, level] = ['user', 'role', 'type', 'level'].map(
    (key) => options?.get(key)?.text() || undefined,
  );
  const seLinux = compact({ user, role, type, level });
  return compact({
    user: context.get('runAsUser')?.integer(0, ID_MAX),
    group: context.get('runAsGroup'),
    nonRoot: context.get('runAsNonRoot'),
    seccomp: readProfile(context.get('seccompProfile')),
    appArmor: readProfile(context.get('appArmorProfile')),
    seLinux: Object.keys(seLinux).length === 0 ? undefined : seLinux,
  });
}

function readProfile(profile: Field | undefined): Security['seccomp'] {
  const type = profile?.get('type')?.choiceIfSet(['RuntimeDefault', 'Unconfined', 'Localhost']);
  if (type === 'Localhost')
    profile?.ignore("profiles on the node are not read; the engine's default profile applies");
  if (type === undefined) return undefined;
  return type === 'Unconfined' ? 'unconfined' : 'default';
}

export function readSecurity(context: Field | undefined, pod: PodSecurity): Partial<ContainerSpec> {
  const security = { ...pod, ...(context === undefined ? {} : readShared(context)) };
  const { add, drop } = effectiveCapabilities({
    add: context?.get('capabilities', 'add')?.texts() ?? [],
    drop: context?.get('capabilities', 'drop')?.texts() ?? [],
  });
  const procMount = context?.get('procMount');
  if (procMount?.text() === 'Unmasked') procMount.ignore('the engine masks the usual paths of /proc');
  const privileges: Privileges = compact({
    noNewPrivileges: context?.get('allowPrivilegeEscalation')?.boolean() === false || undefined,
    seccomp: security.seccomp === 'unconfined' ? { mode: security.seccomp } : undefined,
    appArmor: security.appArmor === 'unconfined' ? ('disabled' as const) : undefined,
    seLinux: security.seLinux,
  });
  return compact({
    ...readUser(security),
    capabilityAdd: add.length === 0 ? undefined : add,
    capabilityDrop: drop.length === 0 ? undefined : drop,
    privileged: context?.get('privileged')?.boolean() || undefined,
    readOnly: context?.get('readOnlyRootFilesystem')?.boolean() || undefined,
    privileges: Object.keys(privileges).length === 0 ? undefined : privileges,
  });
}

function readUser({
  user,
  group,
  nonRoot,
  groups,
}: PodSecurity): Pick<ContainerSpec, 'user' | 'groups' | 'nonRoot'> {
  const gid = group?.integer(0, ID_MAX);
  const isReported = (field: Field): boolean => field.report.settled.has(field.node);
  const isNonRoot = nonRoot?.boolean() === true;
  if (isNonRoot && user === 0) throw nonRoot.error('contradicts runAsUser 0; change one of them');
  // The engine takes a group without a user for root's.
  const isExtra = gid !== undefined && user === undefined;
  if (isExtra && group !== undefined && !isReported(group)) {
    group.accept();
    group.warn("without runAsUser it is an additional group of the image's user, not its primary one");
  }
  const all = [...new Set(isExtra ? [...groups, gid] : groups)].map(String).sort();
  return compact({
    user: user === undefined ? undefined : gid === undefined ? String(user) : `${user}:${gid}`,
    // Only the node knows the image's user.
    nonRoot: (isNonRoot && user === undefined) || undefined,
    groups: all.length === 0 ? undefined : all,
  });
}
