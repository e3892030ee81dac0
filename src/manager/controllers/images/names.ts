/**
 * Decides which names the result of a build takes (ADR 175).
 * Invariants:
 * - A deployment never changes what a name means for another stack that uses it.
 * - A non-admin's build never changes what a name means for an admin.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { withoutDigest } from '../../../model/image-reference.ts';
import type { PushedBuild } from '../../../model/images/messages.ts';
import type { ClusterImage, StackBuild } from '../../../model/images/objects.ts';
import { clusterDigest, clusterReference, imageName } from '../../../model/images/reference.ts';
import { imagesOfServices } from '../../../model/images/resolve.ts';
import { builtNames } from '../../../model/images/stack-names.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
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
  /** @see PushedBuild.inputs */
  readonly inputs?: string | undefined;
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

/** The stack's latest build of the name, or else an image that the stack runs, if it has the same inputs. */
export function keptImage(view: StateView, { stack, name, inputs }: PushedBuild): string | null {
  const isSame = (one: StackBuild): boolean =>
    inputs !== undefined && one.inputs === inputs && one.stack === stack && one.name === imageName(name);
  const same = [...view.all('image')].filter(({ builtFor = [] }) => builtFor.some(isSame));
  const specs = [...view.all('service')].flatMap(({ spec }) =>
    spec.labels[STACK_LABEL] === stack ? spec : [],
  );
  const running = imagesOfServices(specs).map(clusterDigest);
  const kept =
    same.find((image) => builtNames(image, stack).includes(imageName(name))) ??
    same.find(({ id }) => running.includes(id));
  return kept?.id ?? null;
}

/** Makes registered images the stack's latest builds. */
export function naming(view: StateView, built: BuiltNames, nowMs: number): Action[] {
  const { stack, images, takes, inputs, isConfined = false } = built;
  const recordsStacks = clusterSupports(view, 'stackImages');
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
      ...own.map((name) => ({
        stack,
        name,
        builtAt: nowMs,
        ...(inputs !== undefined && { inputs }),
        ...(isConfined && { isConfined }),
      })),
      ...(named.builtFor ?? []).filter((one) => !isOver(one) || !own.includes(one.name)),
    ];
    return { ...named, builtFor: builtFor.slice(0, STACK_BUILDS_MAX) };
  });
}
