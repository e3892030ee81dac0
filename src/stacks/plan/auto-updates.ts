/** Keeps a deployment from undoing automatic image updates, and from repeating one that was rolled back. */
import { deepEqual } from '../../base/deep-equal.ts';
import { keepAutoUpdatedImage, pinnedDigestOf, shortDigest } from '../../model/follow/auto-update.ts';
import { withoutDigest } from '../../model/image-reference.ts';
import type { ServiceChange } from './diff.ts';
import { keepEquivalent } from './equivalent.ts';

export function keepAutoUpdates(planned: readonly ServiceChange[]): {
  readonly changes: readonly ServiceChange[];
  readonly warnings: readonly string[];
} {
  const warnings: string[] = [];
  const changes = planned.map((change): ServiceChange => {
    if (change.kind !== 'update') return change;
    const spec = keepAutoUpdatedImage(change.spec, change.existing);
    if (spec === change.spec) return change;
    const { image } = change.spec.task.container;
    if (pinnedDigestOf(image) !== '' && image !== spec.task.container.image)
      warnings.push(
        `service ${spec.name} keeps its image, because ${shortDigest(pinnedDigestOf(image))} was rolled back; to try it again: swarmd service update --image ${withoutDigest(image)} ${spec.name}`,
      );
    const stored = keepEquivalent(spec, change.existing.spec);
    return {
      ...change,
      kind: deepEqual(stored, change.existing.spec) ? 'unchanged' : 'update',
      spec: stored,
    };
  });
  return { changes, warnings };
}
