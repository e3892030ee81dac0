/** Converts container specs to and from Docker's format. */
import type { ConfigId, SecretId } from '../../../model/ids.ts';
import type { ContainerSpec, FileReference, HealthCheck } from '../../../model/spec.ts';
import { defaultContainerSpec } from '../../../model/defaults.ts';
import { wholeFile } from './storage.ts';
import { DockerError, managerError } from '../errors.ts';
import { mountFromDocker, mountToDocker } from './mount.ts';
import { privilegesFromDocker, privilegesToDocker } from './privileges.ts';
import type {
  DockerConfigReference,
  DockerContainerSpec,
  DockerHealthConfig,
  DockerSecretReference,
} from '../schema.ts';
import { compact, omitEmptyObject, omitZero, milliseconds, nanoseconds } from './values.ts';
import { containerSettings } from '../../../model/settings/container.ts';
import { keptSettings } from '../../../model/settings/kept.ts';
import { omitEmptyList } from '../../../base/compact.ts';

export function containerToDocker(spec: ContainerSpec): DockerContainerSpec {
  const { stopGraceMs, dns } = spec;
  return compact<DockerContainerSpec>({
    Image: spec.image,
    Labels: omitEmptyObject(spec.labels),
    Command: omitEmptyList(spec.command),
    Args: omitEmptyList(spec.args),
    Hostname: omitZero(spec.hostname),
    Env: omitEmptyList(spec.env),
    Dir: omitZero(spec.dir),
    User: omitZero(spec.user),
    Groups: omitEmptyList(spec.groups),
    Privileges: privilegesToDocker(spec.privileges),
    Init: spec.init,
    StopSignal: omitZero(spec.stopSignal),
    TTY: omitZero(spec.tty),
    OpenStdin: omitZero(spec.openStdin),
    ReadOnly: omitZero(spec.readOnly),
    Mounts: omitEmptyList(spec.mounts.map(mountToDocker)),
    StopGracePeriod: nanoseconds(stopGraceMs),
    Healthcheck: spec.healthCheck === undefined ? undefined : healthCheckToDocker(spec.healthCheck),
    Hosts: omitEmptyList(spec.hosts),
    DNSConfig: compact<NonNullable<DockerContainerSpec['DNSConfig']>>({
      Nameservers: omitEmptyList(dns?.nameservers),
      Search: omitEmptyList(dns?.search),
      Options: omitEmptyList(dns?.options),
    }),
    Secrets: omitEmptyList(
      spec.secrets.map((use) => ({
        File: fileToDocker(wholeFile(use)),
        SecretID: use.id,
        SecretName: use.name,
      })),
    ),
    Configs: omitEmptyList(
      spec.configs.map((use) => ({
        File: fileToDocker(wholeFile(use)),
        ConfigID: use.id,
        ConfigName: use.name,
      })),
    ),
    Isolation: spec.isolation ?? 'default',
    Sysctls: omitEmptyObject(spec.sysctls),
    CapabilityAdd: omitEmptyList(spec.capabilityAdd),
    CapabilityDrop: omitEmptyList(spec.capabilityDrop),
    Ulimits: omitEmptyList(
      spec.ulimits?.map(({ name, hard, soft }) => ({ Name: name, Hard: hard, Soft: soft })),
    ),
    OomScoreAdj: omitZero(spec.oomScoreAdj),
  });
}

type File = FileReference<SecretId>['file'];

function fileToDocker({ name, uid, gid, mode }: File): NonNullable<DockerSecretReference['File']> {
  return { Name: name, UID: uid, GID: gid, Mode: mode };
}

function healthCheckToDocker(check: HealthCheck): DockerHealthConfig {
  return compact<DockerHealthConfig>({
    Test: omitEmptyList(check.test),
    Interval: omitZero(nanoseconds(check.intervalMs)),
    Timeout: omitZero(nanoseconds(check.timeoutMs)),
    StartPeriod: omitZero(nanoseconds(check.startPeriodMs)),
    StartInterval: omitZero(nanoseconds(check.startIntervalMs)),
    Retries: omitZero(check.retries),
  });
}

/** @param stored the spec before an update; it supplies the settings that Docker's API cannot express. */
export function containerFromDocker(
  spec: DockerContainerSpec,
  stored: ContainerSpec | undefined,
): ContainerSpec {
  const dns = spec.DNSConfig ?? {};
  const hasDns = [dns.Nameservers, dns.Search, dns.Options].some(
    (items) => omitEmptyList(items) !== undefined,
  );
  return compact<ContainerSpec>({
    ...keptSettings('docker', containerSettings, stored),
    image: spec.Image ?? '',
    // Docker's API cannot tell a cleared entrypoint from none.
    command: omitEmptyList(spec.Command) ?? (stored?.command?.length === 0 ? [] : undefined),
    args: omitEmptyList(spec.Args),
    clearArgs: omitEmptyList(spec.Args) === undefined ? stored?.clearArgs : undefined,
    env: spec.Env ?? [],
    labels: spec.Labels ?? {},
    hostname: omitZero(spec.Hostname),
    user: omitZero(spec.User),
    groups: omitEmptyList(spec.Groups),
    dir: omitZero(spec.Dir),
    tty: omitZero(spec.TTY),
    openStdin: omitZero(spec.OpenStdin),
    readOnly: omitZero(spec.ReadOnly),
    init: spec.Init,
    stopSignal: omitZero(spec.StopSignal),
    stopGraceMs: milliseconds(spec.StopGracePeriod) ?? defaultContainerSpec.stopGraceMs,
    healthCheck: spec.Healthcheck === undefined ? undefined : healthCheckFromDocker(spec.Healthcheck),
    hosts: omitEmptyList(spec.Hosts),
    dns: hasDns
      ? { nameservers: dns.Nameservers ?? [], search: dns.Search ?? [], options: dns.Options ?? [] }
      : undefined,
    mounts: (spec.Mounts ?? []).map(mountFromDocker),
    secrets: asStored((spec.Secrets ?? []).map(secretFromDocker), stored?.secrets),
    configs: asStored(
      (spec.Configs ?? []).filter((reference) => !isCredentialSpec(spec, reference)).map(configFromDocker),
      stored?.configs,
    ),
    capabilityAdd: omitEmptyList(spec.CapabilityAdd),
    capabilityDrop: omitEmptyList(spec.CapabilityDrop),
    sysctls: omitEmptyObject(spec.Sysctls),
    ulimits: omitEmptyList(
      spec.Ulimits?.map(({ Name, Hard, Soft }) => ({ name: Name ?? '', soft: Soft ?? 0, hard: Hard ?? 0 })),
    ),
    privileges: privilegesFromDocker(spec.Privileges),
    isolation: isolationFromDocker(omitZero(spec.Isolation)),
    oomScoreAdj: omitZero(spec.OomScoreAdj),
  });
}

/** Docker's API shows every reference as a plain file. One with the same target stays a variable, or in its directory. */
function asStored<Use extends FileReference<SecretId | ConfigId>>(
  uses: readonly Use[],
  stored: readonly Use[] = [],
): Use[] {
  const byTarget = Map.groupBy(stored, (use) => wholeFile(use).name);
  return uses.map((use) => {
    const candidates = byTarget.get(use.file.name) ?? [];
    const [before] = candidates.splice(
      Math.max(
        0,
        candidates.findIndex(({ name }) => name === use.name),
      ),
      1,
    );
    return { ...before, ...use, file: { ...use.file, name: (before ?? use).file.name } };
  });
}

function isolationFromDocker(isolation: string | undefined): ContainerSpec['isolation'] {
  // Docker treats any other value as the default.
  return isolation === 'process' || isolation === 'hyperv' ? isolation : undefined;
}

function healthCheckFromDocker(check: DockerHealthConfig): HealthCheck {
  return compact<HealthCheck>({
    test: check.Test ?? [],
    intervalMs: milliseconds(omitZero(check.Interval)),
    timeoutMs: milliseconds(omitZero(check.Timeout)),
    startPeriodMs: milliseconds(omitZero(check.StartPeriod)),
    startIntervalMs: milliseconds(omitZero(check.StartInterval)),
    retries: omitZero(check.Retries),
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
  if (Runtime === undefined) return false;
  if (File !== undefined) throw new DockerError(400, 'invalid Config: cannot specify both File and Runtime');
  if (ConfigID !== undefined && spec.Privileges?.CredentialSpec?.Config === ConfigID) return true;
  throw new DockerError(400, 'a config with a Runtime target needs a CredentialSpec that names it');
}

function configFromDocker(reference: DockerConfigReference): FileReference<ConfigId> {
  const { ConfigID = '', ConfigName = '' } = reference;
  return { id: ConfigID as ConfigId, name: ConfigName, file: fileFromDocker(reference.File, 'config') };
}
