/**
 * Remembers what a service with canaries has run, so that going back needs no trial. The previous spec cannot tell:
 * scaling overwrites it.
 * Invariant: going back forgets the versions that it leaves behind, so they get a trial again.
 */
import { hash } from 'node:crypto';
import { awaitsPromotion } from '../../../model/canary/status.ts';
import type { Service } from '../../../model/objects.ts';
import { mapContainers } from '../../../model/pod.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { REVISIONS_MAX } from '../../../model/stack/limits.ts';
import { holdsNewTasks, releasedTemplate } from '../../../model/status/dependency-status.ts';
import { canonicalText } from '../../../base/canonical-text.ts';
import { lastingPart } from '../../../model/workload/live-files.ts';

/** A stack's rollback keeps the counter of forced restarts, and creates removed secrets and configs with new ids. */
function versionOf(task: TaskSpec): string {
  const named = mapContainers(lastingPart(task), (container) => ({
    ...container,
    secrets: container.secrets.map(withoutId),
    configs: container.configs.map(withoutId),
  }));
  return hash('sha256', canonicalText({ ...named, placement: null, forceUpdate: 0 })).slice(0, 16);
}

function withoutId<T>(reference: T): T {
  return { ...reference, id: '' };
}

/**
 * `after` with the versions that have run, and whether it goes back to one.
 * @param isRollback any of them counts. Otherwise only the last one does, since an earlier one may have been bad.
 */
export function withProvenVersions(
  before: Service,
  after: Service,
  isRollback: boolean,
): { readonly service: Service; readonly isProven: boolean } {
  const unchanged = { service: after, isProven: false };
  if ((before.spec.canary ?? after.spec.canary ?? before.provenVersions) === undefined) return unchanged;
  const next = versionOf(after.spec.task);
  if (next === versionOf(before.spec.task)) return unchanged;
  const running = versionOf(releasedTemplate(before).task);
  const earlier = (before.provenVersions ?? []).filter((version) => version !== running);
  const hasFailed = before.updateStatus?.state === 'paused' && !awaitsPromotion(before);
  const all = hasFailed || holdsNewTasks(before) ? earlier : [...earlier, running];
  const index = all.indexOf(next);
  const isProven = index >= (isRollback ? 0 : Math.max(0, earlier.length - 1));
  const provenVersions = isProven ? all.slice(0, index + 1) : all.slice(-REVISIONS_MAX);
  return { service: { ...after, provenVersions }, isProven };
}
