/**
 * Decides which names the result of a build takes (ADR 175).
 * Invariants:
 * - A deployment never changes what a name means for another stack that uses it.
 * - A non-admin's build never changes what a name means for an admin.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import { withoutDigest } from '../../../model/image-reference.ts';
import type { ClusterImage, StackBuild } from '../../../model/images/objects.ts';
import { clusterReference, imageName } from '../../../model/images/reference.ts';
import { imagesOfServices } from '../../../model/images/resolve.ts';
import { builtNames } from '../../../model/images/stack-names.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { Action } from '../../state/actions.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

/** Of one image. Services of several stacks may be built from the same files. */
const STACK_BUILDS_MAX = 64;

export interface BuiltNames {
  readonly stack: string;
  /** The digest of each image, by its name. */
  readonly images: ReadonlyMap<string, string>;
  /** When they also take their names in the cluster. `unused`: unless another stack relies on the name. */
  readonly takes: 'always' | 'unused' | 'never';
  /** A non-admin has built them. */
  readonly isConfined?: boolean;
}

/** Whether another stack runs an image of this name, and has no build of its own that would come first. */
function isReliedOn(view: StateView, name: string, stack: string): boolean {
  const spellings = [name, imageName(withoutDigest(clusterReference(name, '')))];
  return [...view.all('service')].some(({ spec }) => {
    const other = spec.labels[STACK_LABEL] ?? stack;
    return (
      other !== stack &&
      imagesOfServices([spec]).some((image) => image !== '' && spellings.includes(imageName(image))) &&
      ![...view.all('image')].some((image) => builtNames(image, other).includes(name))
    );
  });
}

/** The image after the builds for which `isOver` holds have lost their name. */
export function withReplaced(image: ClusterImage, isOver: (build: StackBuild) => boolean): ClusterImage {
  const builtFor = image.builtFor?.map((one) => (isOver(one) ? { ...one, isReplaced: true as const } : one));
  return builtFor === undefined ? image : { ...image, builtFor };
}

/** Changes every image that `change` gives other fields. */
export function updating(view: StateView, change: (image: ClusterImage) => ClusterImage): Action[] {
  return [...view.all('image')].flatMap((image): Action[] => {
    const object = change(image);
    return deepEqual(object, image)
      ? []
      : [{ kind: 'update', table: 'image', object, expect: image.meta.version }];
  });
}

/** Makes registered images the stack's latest builds. */
export function naming(view: StateView, built: BuiltNames, nowMs: number): Action[] {
  const { stack, images, takes, isConfined = false } = built;
  const recordsStacks = clusterLevel(view) >= LEVEL_0_5;
  const taken = [...images.keys()].filter(
    (name) => takes === 'always' || (takes === 'unused' && !(recordsStacks && isReliedOn(view, name, stack))),
  );
  const isOver = (one: StackBuild): boolean =>
    one.stack === stack && images.has(one.name) && (!isConfined || one.isConfined === true);
  return updating(view, (image) => {
    const own = [...images.keys()].filter((name) => images.get(name) === image.id);
    const names = [...new Set([...image.names, ...taken])].filter(
      (name) => !taken.includes(name) || own.includes(name),
    );
    const named = { ...withReplaced(image, isOver), names };
    if (!recordsStacks || own.length === 0) return named;
    const builtFor = [
      ...own.map((name) => ({ stack, name, builtAt: nowMs, ...(isConfined && { isConfined }) })),
      ...(named.builtFor ?? []).filter((one) => !isOver(one) || !own.includes(one.name)),
    ];
    return { ...named, builtFor: builtFor.slice(0, STACK_BUILDS_MAX) };
  });
}
