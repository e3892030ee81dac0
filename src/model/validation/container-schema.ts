/** The schema of one container of a task. */
import * as z from 'zod';
import { defaultContainerSpec } from '../defaults.ts';
import type { ConfigId, SecretId } from '../ids.ts';
import type {
  Artifact,
  ContainerSpec,
  DeviceMapping,
  DeviceRequest,
  FileReference,
  HealthCheck,
  HookAction,
  Hooks,
  Mount,
  Privileges,
  Probe,
  ProbeAction,
  Probes,
} from '../spec.ts';
import { integer, list, nonEmptyText, number, object, portNumber, record, text, variants } from './schema.ts';
import type { HookCommand } from '../container-spec.ts';
import { containerSettings } from '../settings/container.ts';
import { settingsSchema } from './settings-schema.ts';
import { TMPFS_OPTION } from '../workload/mount-options.ts';

const ID_MAX = 2 ** 32 - 2;

const texts = list(text);
const labels = record(text);
const durationMs = number(0);

const mount = object<Mount>({
  type: z.enum(['bind', 'volume', 'tmpfs', 'image']),
  source: text.optional(),
  target: nonEmptyText,
  readOnly: z.boolean().default(false),
  bindPropagation: z.enum(['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave']).optional(),
  bind: object<NonNullable<Mount['bind']>>({
    createMountpoint: z.boolean().optional(),
    nonRecursive: z.boolean().optional(),
    readOnlyNonRecursive: z.boolean().optional(),
    readOnlyForceRecursive: z.boolean().optional(),
    selinux: z.enum(['z', 'Z']).optional(),
  }).optional(),
  consistency: text.optional(),
  group: object<NonNullable<Mount['group']>>({
    gid: integer(0, ID_MAX),
    when: z.enum(['always', 'root-mismatch']).default('always'),
  }).optional(),
  volume: object<NonNullable<Mount['volume']>>({
    noCopy: z.boolean().optional(),
    labels: labels.optional(),
    driver: text.optional(),
    driverOptions: labels.optional(),
    subpath: text.optional(),
    scope: z.literal('task').optional(),
    memory: object<{ readonly sizeBytes?: number }>({ sizeBytes: integer(0).optional() }).optional(),
    uid: integer(0, ID_MAX).optional(),
    gid: integer(0, ID_MAX).optional(),
    mode: integer(0, 0o7777).optional(),
  }).optional(),
  tmpfs: object<NonNullable<Mount['tmpfs']>>({
    sizeBytes: integer(0).optional(),
    mode: integer(0, 0o7777).optional(),
    options: list(
      z.string().regex(TMPFS_OPTION, 'not an option of a tmpfs, such as exec or uid=1000'),
    ).optional(),
  }).optional(),
});

const healthCheck = object<HealthCheck>({
  test: texts.default([]),
  intervalMs: durationMs.optional(),
  timeoutMs: durationMs.optional(),
  startPeriodMs: durationMs.optional(),
  startIntervalMs: durationMs.optional(),
  retries: integer(0).optional(),
});

function fileReference<Id extends SecretId | ConfigId>(): z.ZodType<FileReference<Id>> {
  return object<FileReference<Id>>({
    // If empty, it is resolved from the name when the spec is stored.
    id: text.default('') as z.ZodType<string> as z.ZodType<FileReference<Id>['id']>,
    name: nonEmptyText,
    file: object<FileReference<Id>['file']>({
      name: nonEmptyText,
      uid: text.default('0'),
      gid: text.default('0'),
      mode: integer(0, 0o7777).default(0o444),
    }),
    variable: z.boolean().optional(),
    directory: nonEmptyText.optional(),
    onChange: z.enum(['replace', 'keep']).optional(),
  });
}

const dns = object<NonNullable<ContainerSpec['dns']>>({
  nameservers: texts.default([]),
  search: texts.default([]),
  options: texts.default([]),
});

const ulimit = object<NonNullable<ContainerSpec['ulimits']>[number]>({
  name: nonEmptyText,
  soft: integer(-1),
  hard: integer(-1),
});

const probeActions = {
  http: {
    port: portNumber,
    path: nonEmptyText.optional(),
    scheme: z.enum(['http', 'https']).optional(),
    headers: labels.optional(),
    statusMin: integer(100, 599).optional(),
    statusMax: integer(100, 599).optional(),
  },
  tcp: { port: portNumber },
  exec: { command: texts },
};
const probeAction = variants<ProbeAction>({
  ...probeActions,
  grpc: { port: portNumber, service: text.optional() },
});
const hookCommand = object<HookCommand>({
  command: texts,
  user: text.optional(),
  dir: text.optional(),
  env: texts.optional(),
});
const hookAction = variants<HookAction>({
  ...probeActions,
  sleep: { durationMs },
  commands: { commands: list(hookCommand) },
});

const probe = object<Probe>({
  action: probeAction,
  initialDelayMs: durationMs.optional(),
  intervalMs: durationMs.optional(),
  timeoutMs: durationMs.optional(),
  failureThreshold: integer(1).optional(),
  successThreshold: integer(1).optional(),
  stopGraceMs: durationMs.optional(),
});

const probes = object<Probes>({
  startup: probe.optional(),
  readiness: probe.optional(),
  liveness: probe.optional(),
});

const privileges = object<Privileges>({
  noNewPrivileges: z.boolean().optional(),
  seccomp: object<NonNullable<Privileges['seccomp']>>({
    mode: z.enum(['default', 'unconfined', 'custom']),
    profile: text.optional(),
  }).optional(),
  appArmor: z.enum(['default', 'disabled']).optional(),
  seLinux: object<NonNullable<Privileges['seLinux']>>({
    disable: z.boolean().optional(),
    user: text.optional(),
    role: text.optional(),
    type: text.optional(),
    level: text.optional(),
  }).optional(),
  credentialSpec: object<NonNullable<Privileges['credentialSpec']>>({
    config: text.optional(),
    file: text.optional(),
    registry: text.optional(),
  }).optional(),
});

const device = object<DeviceMapping>({
  source: nonEmptyText,
  target: nonEmptyText,
  permissions: text.default('rwm'),
});

const deviceRequest = object<DeviceRequest>({
  driver: text.default(''),
  count: integer(-1).default(0),
  deviceIds: texts.default([]),
  capabilities: list(texts).default([]),
  options: labels.default({}),
});

const artifact = object<Artifact>({
  source: nonEmptyText,
  target: text.optional(),
  sha256: text.optional(),
  unpack: z.boolean().optional(),
  executable: z.boolean().optional(),
});

export const containerSchema = settingsSchema<ContainerSpec, typeof containerSettings>(
  containerSettings,
  defaultContainerSpec,
  {
    healthCheck: healthCheck.optional(),
    dns: dns.optional(),
    mounts: list(mount).default(defaultContainerSpec.mounts),
    secrets: list(fileReference<SecretId>()).default(defaultContainerSpec.secrets),
    configs: list(fileReference<ConfigId>()).default(defaultContainerSpec.configs),
    ulimits: list(ulimit).optional(),
    privileges: privileges.optional(),
    devices: list(device).optional(),
    deviceRequests: list(deviceRequest).optional(),
    probes: probes.optional(),
    moreProbes: list(probes).optional(),
    artifacts: list(artifact).optional(),
    hooks: object<Hooks>({
      postStart: hookAction.optional(),
      preStop: hookAction.optional(),
      preBackup: hookAction.optional(),
      postBackup: hookAction.optional(),
    }).optional(),
  },
);
