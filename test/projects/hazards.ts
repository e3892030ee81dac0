/**
 * Finds what a project could use to reach this machine. Test hosts have their own network, without a route out, but
 * share the machine's files, devices and kernel. A key that is not known to be harmless is a hazard.
 */
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { ProjectModel, ServiceModel } from './model.ts';

const SERVICE_KEYS = new Set(
  `build cap_drop command configs container_name cpu_shares cpus depends_on deploy dns dns_opt dns_search domainname
  entrypoint env_file environment expose extra_hosts group_add healthcheck hostname image init labels links logging
  mem_limit mem_reservation network_mode networks platform ports profiles pull_policy read_only restart scale secrets
  security_opt shm_size stdin_open stop_grace_period stop_signal sysctls tmpfs tty ulimits user volumes volumes_from
  working_dir develop pids_limit`.split(/\s+/),
);
const BUILD_KEYS = new Set(['context', 'dockerfile', 'target', 'args', 'labels']);

function isInside(directory: string, path: string): boolean {
  return path.startsWith('/') && `${resolve(path)}/`.startsWith(`${directory}/`);
}

/** The symbolic links that dangle or leave `directory`. Without them, a path's text tells where it leads. */
export function escapingLinks(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isSymbolicLink())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => !existsSync(path) || !isInside(realpathSync(directory), realpathSync.native(path)));
}

function pathsOf({ volumes = [], env_file = [], build }: ServiceModel): string[] {
  return [
    ...volumes.filter(({ type }) => type !== 'volume' && type !== 'tmpfs').map(({ source }) => source ?? ''),
    ...env_file.map(({ path }) => path),
    ...(build === undefined ? [] : [build.context, resolve(build.context, build.dockerfile ?? '')]),
  ];
}

function privilegesOf(service: ServiceModel): string[] {
  return [
    ...Object.keys(service).filter((key) => !SERVICE_KEYS.has(key)),
    ...Object.keys(service.build ?? {}).filter((key) => !BUILD_KEYS.has(key)),
    ...(service.security_opt ?? []).filter((option) => !option.startsWith('no-new-privileges')),
    ...(/^(bridge|none|service:.*)$/.test(service.network_mode ?? 'none') ? [] : ['network_mode']),
    ...(/^(json-file|local|none)$/.test(service.logging?.driver ?? 'none') ? [] : ['logging']),
    ...(service.deploy?.resources?.reservations?.devices === undefined ? [] : ['devices']),
  ];
}

/** Empty if the project in `directory` may run. */
export function hazardsOf(model: ProjectModel, directory: string): string[] {
  const isOutside = (path: string): boolean => !isInside(directory, path);
  const resources = [model.volumes, model.secrets, model.configs].flatMap((all) => Object.entries(all ?? {}));
  return [
    ...Object.entries(model.services).flatMap(([name, service]) =>
      [...privilegesOf(service), ...pathsOf(service).filter(isOutside)].map((what) => `${name}: ${what}`),
    ),
    ...resources.flatMap(([name, { file, driver = 'local', driver_opts }]) => [
      ...(file !== undefined && isOutside(file) ? [`${name}: ${file}`] : []),
      ...(driver === 'local' && driver_opts === undefined ? [] : [`${name}: driver`]),
    ]),
  ];
}

/** The extensions below the top level, which Compose prints only as YAML. swarmd may act on them. */
export function extensionsOf(yaml: string): string[] {
  return yaml.match(/(?<=^[ -]+)x-[\w.-]+(?=:)/gm) ?? [];
}
