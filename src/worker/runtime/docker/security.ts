/** Converts a container's privileges, devices and namespaces to the engine's format. */
import { Buffer } from 'node:buffer';
import type Dockerode from 'dockerode';
import type { ContainerSpec, Privileges } from '../../../model/spec.ts';

/** `configs` supplies the content of a credential spec. */
export function isolationSettings(
  container: ContainerSpec,
  configs: ReadonlyMap<string, Uint8Array>,
): Dockerode.HostConfig {
  const { privileges, isolation, oomScoreAdj, shmSizeBytes, devices, deviceRequests, ipc, pid } = container;
  const security = privileges === undefined ? [] : securityOptions(privileges, configs);
  return {
    ...(container.privileged === undefined ? {} : { Privileged: container.privileged }),
    ...(security.length === 0 ? {} : { SecurityOpt: security }),
    ...(isolation === undefined ? {} : { Isolation: isolation }),
    ...(oomScoreAdj === undefined ? {} : { OomScoreAdj: oomScoreAdj }),
    ...(shmSizeBytes === undefined ? {} : { ShmSize: shmSizeBytes }),
    ...(ipc === undefined ? {} : { IpcMode: ipc }),
    ...(pid === undefined ? {} : { PidMode: pid }),
    ...(devices === undefined
      ? {}
      : {
          Devices: devices.map(({ source, target, permissions }) => ({
            PathOnHost: source,
            PathInContainer: target,
            CgroupPermissions: permissions,
          })),
        }),
    ...(deviceRequests === undefined
      ? {}
      : {
          DeviceRequests: deviceRequests.map(({ driver, count, deviceIds, capabilities, options }) => ({
            Driver: driver,
            Count: count,
            DeviceIDs: [...deviceIds],
            Capabilities: capabilities.map((all) => [...all]),
            Options: { ...options },
          })),
        }),
  } as Dockerode.HostConfig;
}

function securityOptions(spec: Privileges, configs: ReadonlyMap<string, Uint8Array>): string[] {
  const { noNewPrivileges, seccomp, appArmor, seLinux, credentialSpec } = spec;
  const options: string[] = [];
  if (credentialSpec?.file !== undefined) options.push(`credentialspec=file://${credentialSpec.file}`);
  if (credentialSpec?.registry !== undefined) {
    options.push(`credentialspec=registry://${credentialSpec.registry}`);
  }
  if (credentialSpec?.config !== undefined) {
    const content = Buffer.from(configs.get(credentialSpec.config) ?? []).toString('utf8');
    options.push(`credentialspec=raw://${content}`);
  }
  if (seLinux?.disable === true) options.push('label=disable');
  for (const name of ['user', 'role', 'type', 'level'] as const) {
    const value = seLinux?.[name] ?? '';
    if (value !== '') options.push(`label=${name}:${value}`);
  }
  if (seccomp?.mode === 'unconfined') options.push('seccomp=unconfined');
  if (seccomp?.mode === 'custom') options.push(`seccomp=${seccomp.profile ?? ''}`);
  if (appArmor === 'disabled') options.push('apparmor=unconfined');
  if (noNewPrivileges !== undefined) options.push(`no-new-privileges=${noNewPrivileges}`);
  return options;
}
