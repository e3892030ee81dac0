/** The uses of existing object kinds that need a higher feature level. Released entries never change. */
import {
  LEVEL_0_3,
  LEVEL_0_4,
  LEVEL_0_5,
  ROUTES_LEVEL,
  SCHEDULING_LEVEL,
  TASK_ORIGIN_LEVEL,
  WORKLOADS_LEVEL,
} from '../../base/feature-level.ts';
import { newerSetting } from '../../model/follow/source.ts';
import type { Service } from '../../model/objects.ts';
import type { ClusterSpec } from '../../model/spec.ts';
import { serviceUses, type Use, isNewerTemplate } from '../../model/settings/levels.ts';
import { startsNoTask } from '../../model/stack/stopped.ts';
import type { Action } from './actions.ts';
import { NAME_LENGTH_MAX } from '../../model/validation/names.ts';
import { isConfiguredByEngine } from '../../model/network/predefined-networks.ts';
import { KINDS_OF_0_3 } from '../../model/history/webhook.ts';

/** A use of an existing kind of object that older managers would mishandle, such as a new field of a spec. */
export interface Feature {
  /** Names it in the error: "NAME needs feature level 2". */
  readonly name: string;
  readonly level: number;
  isUsedBy(action: Action): boolean;
}

function serviceFeature({ name, level, isUsed }: Use<Service['spec']>): Feature {
  return {
    name,
    level,
    isUsedBy: (action) => 'object' in action && action.table === 'service' && isUsed(action.object.spec),
  };
}

export const features: readonly Feature[] = [
  ...serviceUses.map(serviceFeature),
  {
    name: "a network's own subnet size",
    level: WORKLOADS_LEVEL,
    isUsedBy: (action) =>
      'object' in action && action.table === 'network' && action.object.spec.subnetSize !== undefined,
  },
  {
    name: "a network that the nodes' engines configure",
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'network' && isConfiguredByEngine(action.object.spec),
  },
  {
    name: 'removing the ingress network',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'cluster' && action.object.mayLackIngress === true,
  },
  {
    name: 'a taint',
    level: WORKLOADS_LEVEL,
    isUsedBy: (action) =>
      'object' in action && action.table === 'node' && action.object.spec.taints !== undefined,
  },
  {
    name: 'an empty secret or config',
    level: WORKLOADS_LEVEL,
    isUsedBy: (action) =>
      action.kind === 'create' &&
      (action.table === 'secret' || action.table === 'config') &&
      action.object.spec.data === '',
  },
  {
    name: 'the placeholder .Task.Ordinal',
    level: WORKLOADS_LEVEL,
    isUsedBy: (action) =>
      action.kind === 'create' &&
      (action.table === 'secret' || action.table === 'config') &&
      isNewerTemplate(action.object.spec),
  },
  {
    name: 'a forced drain',
    level: WORKLOADS_LEVEL,
    isUsedBy: (action) =>
      'object' in action && action.table === 'node' && action.object.spec.forceDrain !== undefined,
  },
  {
    name: 'a drain that moves volumes',
    level: LEVEL_0_3,
    isUsedBy: (action) =>
      'object' in action && action.table === 'node' && action.object.spec.moveVolumes !== undefined,
  },
  {
    name: 'an annotation of a node',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'node' && action.object.spec.annotations !== undefined,
  },
  {
    name: 'the time of a taint',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'node' && action.object.taintedAt !== undefined,
  },
  {
    name: 'readmitting a node',
    level: LEVEL_0_3,
    isUsedBy: (action) =>
      'object' in action && action.table === 'node' && action.object.readmission !== undefined,
  },
  {
    name: 'the origin of a task',
    level: TASK_ORIGIN_LEVEL,
    isUsedBy: (action) =>
      action.kind === 'create' && action.table === 'task' && action.object.origin !== undefined,
  },
  {
    name: 'a pull before the assignment',
    level: LEVEL_0_3,
    isUsedBy: (action) => action.kind === 'patch-task' && action.patch.prepull !== undefined,
  },
  {
    name: 'removing a task',
    level: LEVEL_0_3,
    isUsedBy: (action) => action.kind === 'patch-task' && action.patch.removedAt !== undefined,
  },
  {
    name: 'a container that outlasts its task',
    level: LEVEL_0_4,
    isUsedBy: (action) => action.kind === 'patch-task' && action.patch.kept !== undefined,
  },
  serviceFeature({
    name: 'creating containers without starting them',
    level: LEVEL_0_4,
    isUsed: startsNoTask,
  }),
  {
    name: 'building a followed commit',
    level: LEVEL_0_4,
    isUsedBy: (action) => 'object' in action && action.table === 'image' && 'builds' in action.object,
  },
  {
    name: 'a label or annotation on one pod',
    level: LEVEL_0_4,
    isUsedBy: (action) => action.kind === 'patch-task' && action.patch.podMetadata !== undefined,
  },
  {
    name: 'a label or annotation on a computed object',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'kubernetesObject' && 'dependents' in action.object,
  },
  {
    name: 'a workload that follows its service',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'kubernetesObject' && 'baseline' in action.object,
  },
  {
    name: 'a revision with pages',
    level: LEVEL_0_4,
    isUsedBy: (action) => 'object' in action && action.table === 'revision' && 'pages' in action.object,
  },
  {
    name: 'a claim that belongs to its namespace',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'kubernetesObject' &&
      ['isUndeclared', 'policy', 'replica', 'deletedAt', 'claimPlaces'].some((key) => key in action.object),
  },
  {
    name: "a webhook's format",
    level: LEVEL_0_3,
    isUsedBy: (action) =>
      'object' in action && action.table === 'webhook' && action.object.format !== undefined,
  },
  {
    name: 'a list of scopes for sign-in',
    level: LEVEL_0_3,
    isUsedBy: (action) =>
      'object' in action && action.table === 'provider' && action.object.scopes !== undefined,
  },
  {
    name: "a failed task's output",
    level: LEVEL_0_3,
    isUsedBy: (action) => action.kind === 'report-task' && action.output !== undefined,
  },
  {
    name: 'the cause of an eviction',
    level: LEVEL_0_3,
    isUsedBy: (action) => action.kind === 'patch-task' && action.patch.eviction !== undefined,
  },
  {
    name: `a name of more than ${NAME_LENGTH_MAX} characters`,
    level: LEVEL_0_3,
    isUsedBy: (action) =>
      action.kind === 'create' &&
      (action.table === 'service' || action.table === 'network') &&
      action.object.spec.name.length > NAME_LENGTH_MAX,
  },
  {
    name: 'a dot in the name of a service or network',
    level: 3,
    isUsedBy: (action) =>
      'object' in action &&
      (action.table === 'service' || action.table === 'network') &&
      action.object.spec.name.includes('.'),
  },
  {
    name: "the echo of a Docker client's settings",
    level: 2,
    isUsedBy: (action) => 'object' in action && 'spec' in action.object && 'dockerEcho' in action.object.spec,
  },
  {
    name: 'a limit of the audit log',
    level: 4,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'cluster' &&
      (action.object.spec.auditMaxAgeMs ?? action.object.spec.auditMaxBytes) !== undefined,
  },
  {
    name: 'a limit of the history',
    level: 4,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'cluster' &&
      (action.object.spec.historyMaxAgeMs ?? action.object.spec.historyMaxBytes) !== undefined,
  },
  {
    name: 'a setting of the HTTP router',
    level: ROUTES_LEVEL,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'cluster' &&
      (action.object.spec.router ?? action.object.spec.acme) !== undefined,
  },
  ...Object.entries<(spec: ClusterSpec) => unknown>({
    'the PROXY protocol': ({ router }) => router?.proxyProtocolFrom,
    'a health path of the HTTP router': ({ router }) => router?.healthPath,
    'a limit on the threads of the HTTP router': ({ router }) => router?.threadsMax,
    'a DNS provider or an account binding for ACME': ({ acme }) => acme?.dns ?? acme?.bindingKeyId,
  }).map(
    ([name, settingOf]): Feature => ({
      name,
      level: LEVEL_0_3,
      isUsedBy: (action) =>
        'object' in action && action.table === 'cluster' && settingOf(action.object.spec) !== undefined,
    }),
  ),
  {
    name: 'a host for the dashboard',
    level: LEVEL_0_4,
    isUsedBy: (action) =>
      'object' in action && action.table === 'cluster' && action.object.spec.router?.dashboard !== undefined,
  },
  {
    name: 'the code of an eviction',
    level: LEVEL_0_5,
    isUsedBy: (action) => action.kind === 'patch-task' && action.patch.evictionCode !== undefined,
  },
  {
    name: "the code of a report's error",
    level: LEVEL_0_5,
    isUsedBy: (action) => action.kind === 'report-task' && action.status.errorCode !== undefined,
  },
  {
    name: "the mark of a deployer's build",
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'image' &&
      action.object.builds?.some((one) => 'isConfined' in one) === true,
  },
  {
    name: "a stack's own name for an image",
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && action.table === 'image' && 'builtFor' in action.object,
  },
  {
    name: 'a heartbeat, or the alerts "problem" and "resolved"',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'webhook' &&
      (action.object.format === 'heartbeat' ||
        action.object.alerts.some((kind) => !KINDS_OF_0_3.includes(kind))),
  },
  {
    name: 'a service that takes over the data of another',
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && 'takesOverFrom' in action.object,
  },
  {
    name: "the marks of a stack's checkouts",
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && ('checkouts' in action.object || 'leftBy' in action.object),
  },
  {
    name: 'the mark of a version that has failed',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action && ('hasFailedUpdate' in action.object || 'failedBefore' in action.object),
  },
  {
    name: 'the backup of a stack whose update has failed',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'revision' &&
      action.object.backup?.services.some((one) => one.failedVersion !== undefined) === true,
  },
  {
    name: 'the backup of a service that was scaled to 0',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'revision' &&
      action.object.backup?.services.some((one) => one.formerReplicas !== undefined) === true,
  },
  {
    name: 'how a removed service had its data',
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && 'formerUse' in action.object,
  },
  {
    name: 'following a pattern of tags, forced pushes, or only some services',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action && action.table === 'source' && newerSetting(action.object.spec) !== null,
  },
  {
    name: "the origin of a stack's files",
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && 'deployedFrom' in action.object,
  },
  {
    name: "the list of a stack's settings with a password",
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && 'passwordFields' in action.object,
  },
  {
    name: "the digest of a volume's files, or the mark of their loss",
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'managedVolume' &&
      (action.object.content?.files?.digest ??
        action.object.content?.files?.untracked ??
        action.object.refill?.hasShrunk) !== undefined,
  },
  {
    name: 'the revision of a `compose run`',
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && 'isForRun' in action.object,
  },
  {
    name: "the warnings about a followed stack's values",
    level: LEVEL_0_5,
    isUsedBy: (action) => 'object' in action && 'valueWarnings' in action.object,
  },
  {
    name: 'the record of which commit a stack runs after a rollback',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'attempt' &&
      ('undone' in action.object || 'keptRevision' in action.object),
  },
  {
    name: 'a commit that waits for an image',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action && action.table === 'attempt' && action.object.lastReason === 'ImageUnavailable',
  },
  {
    name: "the choice of a host's certificate, or a watch on its DNS records",
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'certificate' &&
      (action.object.choice ?? action.object.failure?.name) !== undefined,
  },
  {
    name: 'keeping the logs of removed tasks',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action &&
      action.table === 'cluster' &&
      (action.object.spec.logRetention ?? action.object.logDeletions) !== undefined,
  },
  {
    name: 'the time since which access has been held',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action && ('tenures' in action.object || 'groupTenures' in action.object),
  },
  {
    name: 'the revision of a task',
    level: LEVEL_0_5,
    isUsedBy: (action) =>
      'object' in action && action.table === 'task' && action.object.revision !== undefined,
  },
  {
    name: 'a choice of the ingress nodes',
    level: SCHEDULING_LEVEL,
    isUsedBy: (action) =>
      'object' in action && action.table === 'cluster' && action.object.spec.ingressConstraints !== undefined,
  },
  {
    name: 'a default user for process tasks',
    level: 2,
    isUsedBy: (action) =>
      'object' in action && action.table === 'cluster' && action.object.spec.defaultProcessUser !== undefined,
  },
];
