/** One container of a pod. */
import { defaultContainerSpec } from '../../../../model/defaults.ts';
import { imageReferenceProblem } from '../../../../model/image-reference.ts';
import type { ContainerSpec, Labels } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import type { ContainerPort } from '../objects.ts';
import { readSeconds } from '../quantities.ts';
import type { PodContext } from './context.ts';
import { readMounts } from './mounts.ts';
import { readPorts } from './network.ts';
import { absolutePath } from './paths.ts';
import { readHooks, readProbes } from './probes.ts';
import { readGpuRequests } from './resources.ts';
import { type PodSecurity, readSecurity } from './security.ts';
import { Variables } from './variables.ts';
import type { PodVolumes } from './volumes.ts';
import { compact } from '../../../../base/compact.ts';
import {
  DEFAULT_MESSAGE_PATH,
  MESSAGE_FROM_LOG_LABEL,
  MESSAGE_PATH_LABEL,
  STDIN_ONCE_LABEL,
} from '../../../../model/workload/run-labels.ts';
import { LEVEL_0_4, supports } from '../../../../base/feature-level.ts';

/** What the containers of a pod have in common. */
export interface Shared {
  readonly security: PodSecurity;
  readonly volumes: PodVolumes;
  readonly ports: readonly ContainerPort[];
}

const GRACE_MS = 30_000;
const PULL_POLICIES = { '': undefined, Always: 'always', IfNotPresent: 'missing', Never: 'never' } as const;

export function readContainer(
  field: Field,
  pod: PodContext,
  { security, volumes, ports }: Shared,
): ContainerSpec {
  const { spec } = pod;
  const variables = new Variables(field, pod);
  const named = [...readPorts(field), ...ports];
  const lifecycle = field.get('lifecycle');
  const dir = field.get('workingDir')?.text() ?? '';
  reportInapplicable(field);
  return {
    ...defaultContainerSpec,
    image: readImage(field.required('image')),
    labels: readRunLabels(field, pod.stack.cluster?.level),
    stopGraceMs: readSeconds(spec.get('terminationGracePeriodSeconds')) ?? GRACE_MS,
    ...readMounts(field, volumes, variables, security.fsGroup),
    ...readSecurity(field.get('securityContext'), security),
    ...compact({
      // Kubernetes never runs an image's HEALTHCHECK.
      healthCheck: { test: ['NONE'] },
      pullPolicy:
        PULL_POLICIES[field.get('imagePullPolicy')?.choice(['', 'Always', 'IfNotPresent', 'Never']) ?? ''],
      dir: dir === '' ? undefined : absolutePath(dir),
      tty: field.get('tty')?.boolean() || undefined,
      openStdin: field.get('stdin')?.boolean() || undefined,
      stopSignal: lifecycle?.get('stopSignal')?.text(),
      deviceRequests: readGpuRequests(field),
      probes: readProbes(field, named, variables),
      hooks: readHooks(lifecycle, named),
      pid: spec.get('hostPID')?.boolean() === true ? ('host' as const) : undefined,
      ipc: spec.get('hostIPC')?.boolean() === true ? ('host' as const) : undefined,
    }),
    // Last, because mounts and probes add variables.
    ...variables.settings(),
  };
}

function readImage(field: Field): string {
  const image = field.text().trim();
  const problem = imageReferenceProblem(image);
  if (problem === null) return image;
  const advice = /[$<{]|[A-Z]{3}/.test(image) ? "; replace the placeholder with your image's name" : '';
  throw field.error(`invalid image reference "${image}": ${problem}${advice}`);
}

function readRunLabels(container: Field, level = LEVEL_0_4): Labels {
  const once = container.get('stdinOnce');
  const path = absolutePath(container.get('terminationMessagePath')?.text() || DEFAULT_MESSAGE_PATH);
  const policy = container.get('terminationMessagePolicy')?.choiceIfSet(['File', 'FallbackToLogsOnError']);
  const labels = {
    ...(once?.boolean() === true && { [STDIN_ONCE_LABEL]: 'true' }),
    ...(path !== DEFAULT_MESSAGE_PATH && { [MESSAGE_PATH_LABEL]: path }),
    ...(policy === 'FallbackToLogsOnError' && { [MESSAGE_FROM_LOG_LABEL]: 'true' }),
  };
  if (supports(level, 'kubernetesWrites')) return labels;
  if (STDIN_ONCE_LABEL in labels) once?.ignore('the input stays open until all managers are upgraded');
  return {};
}

function reportInapplicable(container: Field): void {
  const devices = container.list('volumeDevices')[0];
  if (devices !== undefined)
    throw devices.error('volumes are directories, not block devices; use volumeMounts');
  container.get('resizePolicy')?.withoutEffect('a change of resources replaces the task');
  container.get('restartPolicyRules')?.ignore("the pod's restart policy applies");
}
