/** The API method that removes a name of a cluster image. */
import type { ImageView } from '../../../model/images/objects.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import { inspectImage, untagging } from './records.ts';

export async function untagImage(
  context: ApiContext,
  { ref }: { readonly ref: string },
  signal: AbortSignal,
): Promise<ImageView | null> {
  const { view } = context;
  const { id } = untagging(view, ref);
  await commitLatest(context, () => [untagging(view, ref).action], signal);
  return view.get('image', id) === undefined ? null : inspectImage(view, id);
}
