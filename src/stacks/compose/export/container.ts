/** Writes a container spec as the keys of a compose service. */
import { STACK_LABEL } from '../../../model/objects.ts';
import type {
  Artifact,
  ContainerSpec,
  DeviceRequest,
  FileReference,
  HealthCheck,
  HookAction,
  Mount,
  Privileges,
  Probe,
  Probes,
} from '../../../model/spec.ts';
import type { ConfigId, SecretId } from '../../../model/ids.ts';
import { isNamedVolume } from '../../../model/volumes/mounts.ts';
import { splitVariable } from '../../plan/fields.ts';
import type { Declarations } from './declarations.ts';
import { bytes, duration, type Keys, section, some, unless, without } from './values.ts';
import { ordered, plainContainerKeys } from './settings.ts';

const KEY_ORDER = `
  image pull_policy entrypoint command environment labels hostname x-domainname user group_add working_dir
  tty stdin_open read_only init stop_signal stop_grace_period healthcheck extra_hosts dns dns_search
  dns_opt volumes secrets configs x-live-directories x-kept-sources
  cap_add cap_drop sysctls ulimits privileged security_opt credential_spec
  isolation oom_score_adj shm_size devices ipc pid x-expand-variables x-hooks x-probes x-more-probes x-non-root
  x-artifacts x-artifacts-directory`;

/** All keys but those of {@link deviceRequests}, whose place differs between services and the containers of pods. */
export function containerKeys(spec: ContainerSpec, declared: Declarations): Keys {
  const { probes, privileges } = spec;
  return ordered(KEY_ORDER, {
    ...plainContainerKeys(spec),
    image: unless(spec.image, ''),
    pull_policy: spec.pullPolicy,
    entrypoint: spec.command,
    command: some(spec.args) ?? (spec.clearArgs === true ? [] : undefined),
    // Expansion depends on the order, and a mapping would put numeric names first.
    environment: spec.expandVariables
      ? some(spec.env)
      : section(Object.fromEntries(spec.env.map(splitVariable))),
    labels: without(spec.labels, STACK_LABEL),
    healthcheck: spec.healthCheck && healthKeys(spec.healthCheck),
    extra_hosts: spec.hosts?.flatMap(hostEntries),
    dns: some(spec.dns?.nameservers),
    dns_search: some(spec.dns?.search),
    dns_opt: some(spec.dns?.options),
    volumes: some(spec.mounts.map((mount) => mountEntry(mount, declared))),
    secrets: some(spec.secrets.map((use) => fileEntry(use, declared.secret(use.name)))),
    configs: some(spec.configs.map((use) => fileEntry(use, declared.config(use.name)))),
    cap_add: some(spec.capabilityAdd),
    cap_drop: some(spec.capabilityDrop),
    ulimits:
      spec.ulimits &&
      Object.fromEntries(
        spec.ulimits.map(({ name, soft, hard }) => [name, soft === hard ? soft : { soft, hard }]),
      ),
    privileged: spec.privileged,
    security_opt: privileges && some(securityOptions(privileges)),
    credential_spec: credentialKeys(privileges?.credentialSpec, declared),
    devices: some(deviceEntries(spec)),
    ipc: spec.ipc,
    pid: spec.pid,
    'x-hooks':
      spec.hooks &&
      (section({
        post_start: hookKeys(spec.hooks.postStart),
        pre_stop: hookKeys(spec.hooks.preStop),
        pre_backup: hookKeys(spec.hooks.preBackup),
        post_backup: hookKeys(spec.hooks.postBackup),
      }) ??
        {}),
    'x-probes': probes && probeSetKeys(probes),
    'x-more-probes': spec.moreProbes?.map(probeSetKeys),
    'x-artifacts': spec.artifacts?.map((artifact) => artifactKeys(artifact, declared)),
  });
}

function hostEntries(line: string): string[] {
  const [address, ...names] = line.trim().split(/\s+/);
  return names.map((name) => `${name}:${address}`);
}

function healthKeys(check: HealthCheck): Keys {
  const keys = section({
    test: some(check.test),
    interval: duration(check.intervalMs),
    timeout: duration(check.timeoutMs),
    start_period: duration(check.startPeriodMs),
    start_interval: duration(check.startIntervalMs),
    retries: check.retries,
  });
  return keys ?? {};
}

/** The short syntax where it says everything, else the long one. */
function mountEntry(mount: Mount, declared: Declarations): string | Keys | undefined {
  const { type, target, bind = {}, volume = {}, tmpfs } = mount;
  const source = isNamedVolume(mount) ? declared.volume(mount) : mount.source || undefined;
  const recursion = [
    bind.nonRecursive && 'disabled',
    bind.readOnlyNonRecursive && 'writable',
    bind.readOnlyForceRecursive && 'readonly',
  ];
  const options = section({
    consistency: mount.consistency,
    ...declared.mountPolicy(mount),
    'x-group': mount.group?.gid,
    'x-group-when': unless(mount.group?.when, 'always'),
    bind: section({
      propagation: mount.bindPropagation,
      create_host_path: bind.createMountpoint,
      recursive: recursion.find(Boolean),
      'x-selinux': bind.selinux,
    }),
    volume: section({
      nocopy: volume.noCopy,
      subpath: volume.subpath,
      labels: declared.isOwnVolume(mount) ? undefined : volume.labels,
      'x-scope': volume.scope,
      'x-memory': volume.memory && (bytes(volume.memory.sizeBytes) ?? true),
      'x-uid': volume.uid,
      'x-gid': volume.gid,
      'x-mode': volume.mode === undefined ? undefined : `0${volume.mode.toString(8)}`,
    }),
    tmpfs:
      tmpfs &&
      (section({ size: bytes(tmpfs.sizeBytes), mode: tmpfs.mode, 'x-options': tmpfs.options }) ?? {}),
  });
  // A source of one letter would read as a Windows drive, and a template as the name of a volume.
  const isPlain = type === 'volume' ? /^.{2}/.test(source ?? '') : type === 'bind' && source?.startsWith('/');
  if (isPlain && options === undefined && target.startsWith('/') && !`${source}${target}`.includes(':'))
    return `${source}:${target}${mount.readOnly ? ':ro' : ''}`;
  return section({ type, source, target, read_only: mount.readOnly || undefined, ...options });
}

function fileEntry(
  { file, directory, variable, onChange }: FileReference<SecretId | ConfigId>,
  source: string,
): string | Keys {
  const options = section({
    ...(variable === true ? { 'x-variable': file.name } : { target: unless(file.name, source) }),
    'x-directory': directory,
    'x-on-change': onChange,
    uid: unless(file.uid, '0'),
    gid: unless(file.gid, '0'),
    mode: unless(`0${file.mode.toString(8)}`, '0444'),
  });
  return options === undefined ? source : { source, ...options };
}

/** A custom seccomp profile has no entry: a compose file can only name a file that holds it. */
function securityOptions({ noNewPrivileges, seccomp, appArmor, seLinux = {} }: Privileges): string[] {
  const { disable, ...context } = seLinux;
  return [
    noNewPrivileges !== undefined && `no-new-privileges:${noNewPrivileges}`,
    seccomp?.mode === 'default' && 'seccomp:builtin',
    seccomp?.mode === 'unconfined' && 'seccomp:unconfined',
    appArmor !== undefined && `apparmor:${appArmor === 'default' ? 'docker-default' : 'unconfined'}`,
    disable === true && 'label:disable',
    ...Object.entries(context).map(([part, value]) => `label:${part}:${value}`),
  ].filter((option) => option !== false);
}

function credentialKeys(spec: Privileges['credentialSpec'], declared: Declarations): Keys | undefined {
  return spec?.config === undefined ? spec : { config: declared.config(spec.config) };
}

function isByCdiName({ driver, capabilities }: DeviceRequest): boolean {
  return driver === 'cdi' && capabilities.length === 0;
}

function deviceEntries({ devices = [], deviceRequests: requests = [] }: ContainerSpec): unknown[] {
  return [
    ...devices.map((device) =>
      `${device.source}${device.target}`.includes(':')
        ? device
        : `${device.source}:${device.target}:${device.permissions}`,
    ),
    ...requests.filter(isByCdiName).flatMap(({ deviceIds }) => deviceIds),
  ];
}

/** The entries of `gpus`, or of `deploy.resources.reservations.devices`. */
export function deviceRequests({
  deviceRequests: requests = [],
}: ContainerSpec): readonly unknown[] | undefined {
  const entries = requests
    .filter((request) => !isByCdiName(request))
    .map(({ driver, count, deviceIds, capabilities, options }) =>
      section({
        driver: unless(driver, ''),
        count: count === -1 ? 'all' : deviceIds.length > 0 ? undefined : count,
        device_ids: some(deviceIds),
        capabilities: capabilities[0],
        options: section(options),
      }),
    );
  return some(entries);
}

function probeSetKeys(probes: Probes): Keys {
  return Object.fromEntries(Object.entries(probes).map(([kind, probe]) => [kind, probeKeys(probe as Probe)]));
}

function probeKeys({ action, ...probe }: Probe): Keys | undefined {
  return section({
    [action.kind]: actionValue(action),
    initial_delay: duration(probe.initialDelayMs),
    interval: duration(probe.intervalMs),
    timeout: duration(probe.timeoutMs),
    failure_threshold: probe.failureThreshold,
    success_threshold: probe.successThreshold,
    stop_grace_period: duration(probe.stopGraceMs),
  });
}

function hookKeys(action: HookAction | undefined): Keys | undefined {
  if (action?.kind === 'commands')
    return {
      commands: action.commands.map(({ command, user, dir, env }) =>
        section({ command, user, working_dir: dir, environment: env }),
      ),
    };
  return (
    action && { [action.kind]: action.kind === 'sleep' ? duration(action.durationMs) : actionValue(action) }
  );
}

function actionValue(action: Probe['action']): unknown {
  if (action.kind === 'grpc') return section({ port: action.port, service: action.service });
  if (action.kind !== 'http') return action.kind === 'tcp' ? action.port : action.command;
  const { port, path, scheme, headers, statusMin, statusMax } = action;
  const status =
    (statusMin ?? statusMax) === undefined ? undefined : `${statusMin ?? 200}-${statusMax ?? 399}`;
  return section({ port, path, scheme, headers, status });
}

function artifactKeys(artifact: Artifact, declared: Declarations): Keys {
  const config = /^config:(.*)$/.exec(artifact.source)?.[1];
  return {
    ...artifact,
    source: config === undefined ? artifact.source : `config:${declared.config(config)}`,
  };
}
