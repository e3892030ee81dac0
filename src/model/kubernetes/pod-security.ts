/**
 * Checks a pod against the Pod Security Standards. A value from a file may have any type, so each check
 * lists what is allowed.
 * @see https://kubernetes.io/docs/concepts/security/pod-security-standards/
 */
import type { Labels } from '../spec.ts';
import { listAt, membersAt, valueAt } from './document.ts';

export const SECURITY_PREFIX = 'pod-security.kubernetes.io/';
const LEVELS = ['privileged', 'baseline', 'restricted'];
const [BASELINE, RESTRICTED] = [1, 2];
const VERSION = /^(?:latest|v1\.(0|[1-9]\d*))$/;

export type SecurityMode = 'enforce' | 'warn' | 'audit';

export interface Standard {
  /** Such as `restricted:latest`. */
  readonly name: string;
  /** 0 allows everything, and a higher level allows less. */
  readonly level: number;
  /** The minor version of Kubernetes whose checks apply. */
  readonly minor: number;
}

/** What a namespace's labels ask for. As in Kubernetes, an invalid value counts as the strictest. */
export function standardOf(labels: Labels, mode: SecurityMode): Standard {
  const stated = LEVELS.indexOf(labels[SECURITY_PREFIX + mode] ?? 'privileged');
  const level = stated < 0 ? RESTRICTED : stated;
  const [version = 'latest', minor] = VERSION.exec(labels[`${SECURITY_PREFIX}${mode}-version`] ?? '') ?? [];
  return { name: `${LEVELS[level]}:${version}`, level, minor: Number(minor ?? Infinity) };
}

/** Whether `next` allows something that `old` does not. */
export function isLower(next: Standard, old: Standard): boolean {
  return old.level > 0 && (next.level < old.level || next.minor < old.minor);
}

/** Null unless it is an invalid label of Pod Security. */
export function securityLabelProblem(key: string, value: string): string | null {
  if (!key.startsWith(SECURITY_PREFIX)) return null;
  const [mode, isVersion] =
    /^(?:enforce|warn|audit)(-version)?$/.exec(key.slice(SECURITY_PREFIX.length)) ?? [];
  if (mode === undefined) return `unknown label ${key}: the modes are enforce, warn and audit`;
  if (isVersion ? VERSION.test(value) : LEVELS.includes(value)) return null;
  return `invalid label ${key}: must be ${isVersion ? 'latest, or like v1.34' : `one of ${LEVELS.join(', ')}`}`;
}

interface Check {
  readonly level: number;
  /** The minor version that added it. */
  readonly since: number;
  /** With `inherited`, each container needs a value: its own, or else the pod's. */
  readonly of: 'pod' | 'container' | 'both' | 'inherited';
  /** Below the pod's spec, or a container. `*` is each item of a list. */
  readonly path: string;
  /** Completes "PATH must". */
  readonly must: string;
  allows(value: unknown): boolean;
}

type Rule = Pick<Check, 'must' | 'allows'>;

const UNSET: Rule = { must: 'not be set', allows: (value) => !value };

function oneOf(...values: readonly (string | boolean)[]): Rule {
  return { must: `be ${values.join(' or ')}`, allows: (value) => values.some((one) => one === value) };
}

function ifSet({ must, allows }: Rule): Rule {
  return { must, allows: (value) => value === undefined || value === '' || allows(value) };
}

const PROFILE = oneOf('RuntimeDefault', 'Localhost');
const CAPABILITIES = [
  ...['AUDIT_WRITE', 'CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'FSETID', 'KILL', 'MKNOD', 'NET_BIND_SERVICE'],
  ...['SETFCAP', 'SETGID', 'SETPCAP', 'SETUID', 'SYS_CHROOT'],
];
const SYSCTLS = [
  'kernel.shm_rmid_forced',
  ...[
    ...['ip_local_port_range', 'ip_local_reserved_ports', 'ip_unprivileged_port_start', 'ping_group_range'],
    ...['tcp_syncookies', 'tcp_fin_timeout', 'tcp_rmem', 'tcp_wmem'],
    ...['tcp_keepalive_time', 'tcp_keepalive_intvl', 'tcp_keepalive_probes'],
  ].map((name) => `net.ipv4.${name}`),
];
const SELINUX_TYPES = ['container_t', 'container_init_t', 'container_kvm_t', 'container_engine_t'];
const VOLUMES = [
  ...['configMap', 'csi', 'downwardAPI', 'emptyDir', 'ephemeral', 'image', 'persistentVolumeClaim'],
  ...['projected', 'secret'],
];
const HANDLERS = [
  'livenessProbe',
  'readinessProbe',
  'startupProbe',
  'lifecycle.postStart',
  'lifecycle.preStop',
];
const APPARMOR_PREFIX = 'container.apparmor.security.beta.kubernetes.io/';

function checkAt(level: number): (of: Check['of'], path: string, rule: Rule, since?: number) => Check {
  return (of, path, rule, since = 0) => ({ level, of, path, since, ...rule });
}

const [baseline, restricted] = [checkAt(BASELINE), checkAt(RESTRICTED)];

const CHECKS: readonly Check[] = [
  ...['hostNetwork', 'hostPID', 'hostIPC', 'volumes.*.hostPath'].map((path) => baseline('pod', path, UNSET)),
  baseline('pod', 'securityContext.sysctls.*.name', { ...oneOf(...SYSCTLS), must: 'be a safe sysctl' }),
  baseline('container', 'ports.*.hostPort', UNSET),
  baseline('container', 'securityContext.privileged', UNSET),
  baseline('container', 'securityContext.procMount', ifSet(oneOf('Default'))),
  baseline('container', 'securityContext.capabilities.add.*', {
    ...oneOf(...CAPABILITIES),
    must: 'have only default capabilities',
  }),
  ...HANDLERS.flatMap((one) =>
    ['httpGet', 'tcpSocket'].map((action) => baseline('container', `${one}.${action}.host`, UNSET, 34)),
  ),
  baseline('both', 'securityContext.windowsOptions.hostProcess', UNSET),
  baseline('both', 'securityContext.appArmorProfile.type', ifSet(PROFILE)),
  baseline('both', 'securityContext.seccompProfile.type', ifSet(PROFILE)),
  baseline('both', 'securityContext.seLinuxOptions.type', ifSet(oneOf(...SELINUX_TYPES))),
  baseline('both', 'securityContext.seLinuxOptions.user', UNSET),
  baseline('both', 'securityContext.seLinuxOptions.role', UNSET),
  restricted('pod', 'volumes.*', {
    must: `be of the types ${VOLUMES.join(', ')}`,
    allows: (volume) =>
      Object.entries(membersAt(volume)).every(
        ([key, source]) => key === 'name' || source === null || VOLUMES.includes(key),
      ),
  }),
  restricted('container', 'securityContext.allowPrivilegeEscalation', oneOf(false), 8),
  restricted(
    'container',
    'securityContext.capabilities.drop',
    { must: 'include ALL', allows: (names) => listAt(names).includes('ALL') },
    22,
  ),
  restricted('container', 'securityContext.capabilities.add.*', oneOf('NET_BIND_SERVICE'), 22),
  restricted('pod', 'securityContext.runAsNonRoot', ifSet(oneOf(true))),
  restricted('inherited', 'securityContext.runAsNonRoot', oneOf(true)),
  restricted('both', 'securityContext.runAsUser', { must: 'not be 0', allows: (id) => Number(id) !== 0 }, 23),
  restricted('inherited', 'securityContext.seccompProfile.type', PROFILE, 19),
];

function valuesAt(root: unknown, path: string): unknown[] {
  const step = (values: unknown[], key: string): unknown[] =>
    values.flatMap((value) => (key === '*' ? [value ?? []].flat() : [valueAt(value, key)]));
  return path.split('.').reduce(step, [root]);
}

/** What a pod or a template must change to meet the standard. The texts quote none of its values. */
export function violationsOf(template: unknown, { level, minor }: Standard): string[] {
  if (level < BASELINE) return [];
  const spec = valueAt(template, 'spec');
  const containers = ['initContainers.*', 'containers.*'].flatMap((path) => valuesAt(spec, path));
  const checks = CHECKS.filter((check) => check.level <= level && check.since <= minor);
  const found = checks.flatMap(({ of, path, must, allows }) => {
    const inherited = of === 'inherited' ? valuesAt(spec, path)[0] : undefined;
    const holders = {
      pod: [spec],
      container: containers,
      inherited: containers,
      both: [spec, ...containers],
    };
    const places = holders[of]
      .filter((one) => !valuesAt(one, path).every((value) => allows(value ?? inherited)))
      .map((one) => (one === spec ? 'the pod' : `container ${JSON.stringify(valueAt(one, 'name'))}`));
    return places.length === 0 ? [] : `${path.replaceAll('.*', '')} must ${must} (${places.join(', ')})`;
  });
  const profiles = Object.entries(membersAt(template, 'metadata', 'annotations'))
    .filter(
      ([key, value]) =>
        key.startsWith(APPARMOR_PREFIX) && !/^(?:runtime\/default$|localhost\/|$)/.test(String(value)),
    )
    .map(([key]) => `the annotation ${key} must be runtime/default or localhost/NAME`);
  return [...new Set([...found, ...profiles])];
}
