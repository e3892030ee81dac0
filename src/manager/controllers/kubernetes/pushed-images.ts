/** Which build a workload gets for the name of a pushed image. */
import { clusterDigest, clusterReference, imageName } from '../../../model/images/reference.ts';
import { imagesOfServices, type NamedImage } from '../../../model/images/resolve.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';

/** The cluster images that run, under the names that `derived` has for them. A later push has taken those. */
export function runningBuilds(view: StateView, derived: ServiceSpec, running: ServiceSpec): NamedImage[] {
  return imagesOfServices([running]).flatMap((reference) => {
    const build = view.get('image', clusterDigest(reference) ?? '');
    if (build === undefined) return [];
    const names = imagesOfServices([derived]).filter(
      (name) => clusterReference(name, build.id) === reference,
    );
    return { ...build, names: names.map(imageName) };
  });
}
