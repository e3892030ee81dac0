/** Converts container specs to and from Docker's format. */
import type { ConfigId, SecretId } from '../../../model/ids.ts';
import type { ContainerSpec, FileReference, HealthCheck } from '../../../model/spec.ts';
import { defaultContainerSpec } from '../../../model/defaults.ts';
import { DockerError, managerError } from '../errors.ts';
import { mountFromDocker, mountToDocker } from './mount.ts';
import { privilegesFromDocker, privilegesToDocker } from './privileges.ts';
import type {
  DockerConfigReference,
  DockerContainerSpec,
  DockerHealthConfig,
  DockerSecretReference,
} from '../schema.ts';
import { compact, filled, given, milliseconds, nanoseconds, some } from './values.ts';

export function containerToDocker(spec: ContainerSpec): DockerContainerSpec {
  const { stopGraceMs, dns } = spec;
  return compact<DockerContainerSpec>({
    Image: spec.image,
    Labels: filled(spec.labels),
    Command: some(spec.command),
    Args: some(spec.args),
    Hostname: given(spec.hostname),
    Env: some(spec.env),
    Dir: given(spec.dir),
    User: given(spec.user),
    Groups: some(spec.groups),
    Privileges: privilegesToDocker(spec.privileges),
    Init: spec.init,
    StopSignal: given(spec.stopSignal),
    TTY: given(spec.tty),
    OpenStdin: given(spec.openStdin),
    ReadOnly: given(spec.readOnly),
    Mounts: some(spec.mounts.map(mountToDocker)),
    StopGracePeriod: nanoseconds(stopGraceMs),
    Healthcheck: spec.healthCheck === undefined ? undefined : healthCheckToDocker(spec.healthCheck),
    Hosts: some(spec.hosts),
    DNSConfig: compact<NonNullable<DockerContainerSpec['DNSConfig']>>({
      Nameservers: some(dns?.nameservers),
      Search: some(dns?.search),
      Options: some(dns?.options),
    }),
    Secrets: some(
      spec.secrets.map(({ id, name, file }) => ({
        File: fileToDocker(file),
        SecretID: id,
        SecretName: name,
      })),
    ),
    Configs: some(
      spec.configs.map(({ id, name, file }) => ({
        File: fileToDocker(file),
        ConfigID: id,
        ConfigName: name,
      })),
    ),
    Isolation: spec.isolation ?? 'default',
    Sysctls: filled(spec.sysctls),
    CapabilityAdd: some(spec.capabilityAdd),
    CapabilityDrop: some(spec.capabilityDrop),
    Ulimits: some(spec.ulimits?.map(({ name, hard, soft }) => ({ Name: name, Hard: hard, Soft: soft }))),
    OomScoreAdj: given(spec.oomScoreAdj),
  });
}

type File = FileReference<SecretId>['file'];

function fileToDocker({ name, uid, gid, mode }: File): NonNullable<DockerSecretReference['File']> {
  return { Name: name, UID: uid, GID: gid, Mode: mode };
}

function healthCheckToDocker(check: HealthCheck): DockerHealthConfig {
  return compact<DockerHealthConfig>({
    Test: some(check.test),
    Interval: given(nanoseconds(check.intervalMs)),
    Timeout: given(nanoseconds(check.timeoutMs)),
    StartPeriod: given(nanoseconds(check.startPeriodMs)),
    StartInterval: given(nanoseconds(check.startIntervalMs)),
    Retries: given(check.retries),
  });
}

/** @param stored the spec before an update; it supplies the settings that Docker's API cannot express. */
export function containerFromDocker(
  spec: DockerContainerSpec,
  stored: ContainerSpec | undefined,
): ContainerSpec {
  const dns = spec.DNSConfig ?? {};
  const hasDns = [dns.Nameservers, dns.Search, dns.Options].some((items) => some(items) !== undefined);
  return compact<ContainerSpec>({
    image: spec.Image ?? '',
    command: some(spec.Command),
    args: some(spec.Args),
    env: spec.Env ?? [],
    labels: spec.Labels ?? {},
    hostname: given(spec.Hostname),
    user: given(spec.User),
    groups: some(spec.Groups),
    dir: given(spec.Dir),
    tty: given(spec.TTY),
    openStdin: given(spec.OpenStdin),
    readOnly: given(spec.ReadOnly),
    init: spec.Init,
    stopSignal: given(spec.StopSignal),
    stopGraceMs: milliseconds(spec.StopGracePeriod) ?? defaultContainerSpec.stopGraceMs,
    healthCheck: spec.Healthcheck === undefined ? undefined : healthCheckFromDocker(spec.Healthcheck),
    hosts: some(spec.Hosts),
    dns: hasDns
      ? { nameservers: dns.Nameservers ?? [], search: dns.Search ?? [], options: dns.Options ?? [] }
      : undefined,
    mounts: (spec.Mounts ?? []).map(mountFromDocker),
    secrets: (spec.Secrets ?? []).map(secretFromDocker),
    configs: (spec.Configs ?? [])
      .filter((reference) => !isCredentialSpec(spec, reference))
      .map(configFromDocker),
    capabilityAdd: some(spec.CapabilityAdd),
    capabilityDrop: some(spec.CapabilityDrop),
    sysctls: filled(spec.Sysctls),
    ulimits: some(
      spec.Ulimits?.map(({ Name, Hard, Soft }) => ({ name: Name ?? '', soft: Soft ?? 0, hard: Hard ?? 0 })),
    ),
    privileges: privilegesFromDocker(spec.Privileges),
    isolation: isolationFromDocker(given(spec.Isolation)),
    oomScoreAdj: given(spec.OomScoreAdj),
    shmSizeBytes: stored?.shmSizeBytes,
    devices: stored?.devices,
    deviceRequests: stored?.deviceRequests,
    ipc: stored?.ipc,
    pid: stored?.pid,
    probes: stored?.probes,
    artifacts: stored?.artifacts,
  });
}

function isolationFromDocker(isolation: string | undefined): ContainerSpec['isolation'] {
  // Docker treats any other value as the default.
  return isolation === 'process' || isolation === 'hyperv' ? isolation : undefined;
}

function healthCheckFromDocker(check: DockerHealthConfig): HealthCheck {
  return compact<HealthCheck>({
    test: check.Test ?? [],
    intervalMs: milliseconds(given(check.Interval)),
    timeoutMs: milliseconds(given(check.Timeout)),
    startPeriodMs: milliseconds(given(check.StartPeriod)),
    startIntervalMs: milliseconds(given(check.StartInterval)),
    retries: given(check.Retries),
  });
}

function fileFromDocker(file: DockerSecretReference['File'], kind: 'secret' | 'config'): File {
  if (file === undefined) {
    throw managerError('InvalidArgument', `malformed ${kind} reference, no target provided`);
  }
  return { name: file.Name ?? '', uid: file.UID ?? '0', gid: file.GID ?? '0', mode: file.Mode ?? 0 };
}

function secretFromDocker(reference: DockerSecretReference): FileReference<SecretId> {
  const { SecretID = '', SecretName = '' } = reference;
  return { id: SecretID as SecretId, name: SecretName, file: fileFromDocker(reference.File, 'secret') };
}

/** Whether a config reference is for a Windows credential spec rather than a file. */
function isCredentialSpec(
  spec: DockerContainerSpec,
  { ConfigID, File, Runtime }: DockerConfigReference,
): boolean {
  if (Runtime === undefined || File !== undefined) return false;
  if (ConfigID !== undefined && spec.Privileges?.CredentialSpec?.Config === ConfigID) return true;
  throw new DockerError(400, 'a config with a Runtime target needs a CredentialSpec that names it');
}

function configFromDocker(reference: DockerConfigReference): FileReference<ConfigId> {
  const { ConfigID = '', ConfigName = '' } = reference;
  return { id: ConfigID as ConfigId, name: ConfigName, file: fileFromDocker(reference.File, 'config') };
}
