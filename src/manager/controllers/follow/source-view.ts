/** Reads the state of a followed stack for the API. */
import type { SourceView } from '../../../model/follow/source.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { definitionOf, revisionOf, revisionsOf } from '../../records/stacks/revisions.ts';
import type { StateView } from '../../state/view.ts';
import { describeSource, deployedDigest } from './core/source.ts';

/** Revisions never change, and every listing of stacks asks for this. */
const digests = new WeakMap<StoredRevision, string>();

/** {@link deployedDigest} of a revision; '' if there is none. */
export function revisionDigest(view: StateView, stack: string, number: number): string {
  const revision = revisionOf(view, stack, number);
  if (revision === undefined) return '';
  return digests.getOrInsertComputed(revision, () => deployedDigest(definitionOf(view, revision)));
}

/** The member `source` of a stack's view. `drifted` are the services that differ from its revision. */
export function sourceOf(
  view: StateView,
  stack: string,
  drifted: readonly string[],
): { readonly source?: SourceView } {
  const source = view.get('source', stack);
  if (source === undefined) return {};
  const revisions = revisionsOf(view, stack);
  const isReplaced = revisionDigest(view, stack, revisions.at(-1)?.number ?? 0) !== source.digests.revision;
  return { source: describeSource(source, isReplaced ? revisions : [], drifted) };
}
