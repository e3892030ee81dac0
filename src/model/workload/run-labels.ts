/**
 * The container labels that say how a node runs a container of Kubernetes (ADR 153). A difference in them
 * replaces no task, because tasks that an earlier release made of the same objects lack them.
 */
import { containerNamed, containersOf, mapContainers, type MemberStatus } from '../pod.ts';
import type { ContainerSpec, TaskSpec } from '../spec.ts';

/** Its input ends with that of its first client, which also gets the output from the start. */
export const STDIN_ONCE_LABEL = 'swarmd.stdin-once';
/** The file of its termination message, if that is not the default. */
export const MESSAGE_PATH_LABEL = 'swarmd.termination-log';
export const DEFAULT_MESSAGE_PATH = '/dev/termination-log';
/** After a failure without a message, the end of its log is the message. */
export const MESSAGE_FROM_LOG_LABEL = 'swarmd.termination-fallback';
/** On a pod's main container: it has `dnsPolicy: None`. */
export const OWN_DNS_LABEL = 'swarmd.own-dns';
/** Only in the spec of a task whose image has changed in place: the image with which the container began. */
export const FIRST_IMAGE_LABEL = 'swarmd.first-image';

/** They need no grant. */
export const RUN_LABELS: readonly string[] = [
  STDIN_ONCE_LABEL,
  MESSAGE_PATH_LABEL,
  MESSAGE_FROM_LOG_LABEL,
  OWN_DNS_LABEL,
  FIRST_IMAGE_LABEL,
];

export function withoutRunLabels(spec: TaskSpec): TaskSpec {
  if (!containersOf(spec).some(({ labels }) => RUN_LABELS.some((key) => key in labels))) return spec;
  return mapContainers(spec, (container) => ({
    ...container,
    labels: Object.fromEntries(Object.entries(container.labels).filter(([key]) => !RUN_LABELS.includes(key))),
  }));
}

/** The image that the container has on its node. Its spec may name a later one. */
export function actualImage({ image, labels }: ContainerSpec, found: Pick<MemberStatus, 'image'>): string {
  const first = labels[FIRST_IMAGE_LABEL];
  return first === undefined ? image : (found.image ?? first);
}

interface Reported {
  readonly members?: readonly MemberStatus[];
}

/** The containers that run, or will, and that do not have the image of the spec yet. */
export function outdatedMembers(spec: TaskSpec, { members = [] }: Reported): MemberStatus[] {
  // A user can set the label on any task, but only these report their images.
  if (spec.pod === undefined || spec.runtime !== 'docker') return [];
  return members.filter((member) => {
    const container = member.state === 'ended' ? undefined : containerNamed(spec, member.name);
    return container !== undefined && actualImage(container, member) !== container.image;
  });
}

/** Whether the task's node has yet to give a container the image of the spec. */
export function awaitsImage({
  spec,
  status,
}: {
  readonly spec: TaskSpec;
  readonly status: Reported;
}): boolean {
  return outdatedMembers(spec, status).length > 0;
}

/** Whether an image of the task has changed in place, which keeps the task's spec version. */
export function hasChangedImage(spec: TaskSpec): boolean {
  return containersOf(spec).some(({ labels }) => FIRST_IMAGE_LABEL in labels);
}
