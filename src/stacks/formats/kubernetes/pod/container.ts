/** One container of a pod. */
import { defaultContainerSpec } from '../../../../model/defaults.ts';
import { imageReferenceProblem } from '../../../../model/image-reference.ts';
import type { ContainerSpec } from '../../../../model/spec.ts';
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

function reportInapplicable(container: Field): void {
  const devices = container.list('volumeDevices')[0];
  if (devices !== undefined)
    throw devices.error('volumes are directories, not block devices; use volumeMounts');
  const defaults = { terminationMessagePath: '/dev/termination-log', terminationMessagePolicy: 'File' };
  for (const [key, value] of Object.entries(defaults)) {
    const field = container.get(key);
    if (field?.text() !== value) field?.notApplicable("a task's error and logs say why it ended");
  }
  container.get('resizePolicy')?.withoutEffect('a change of resources replaces the task');
  const once = container.get('stdinOnce');
  // Without a terminal, as after `kubectl run -i`, the program may wait for the end of its input.
  if (once?.boolean() === true && container.get('tty')?.boolean() !== true)
    once.ignore(
      'the input stays open, so a program that reads to its end never finishes; use kubectl exec -i',
    );
  else once?.notApplicable('the input stays open');
  container.get('restartPolicyRules')?.ignore("the pod's restart policy applies");
}
