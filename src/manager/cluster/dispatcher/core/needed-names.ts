/** Answers which of a node's images, services and volumes are still needed, at a cost that grows only with the question. */
import { tally } from '../../../../base/tally.ts';
import type { Service } from '../../../../model/objects.ts';
import type { NeededNames } from '../../../../model/session/needs.ts';
import type { Change } from '../../../state/actions.ts';
import type { Follower, StateView } from '../../../state/view.ts';
import { imagesOf } from './assignments.ts';
import { volumeIndex } from '../../../state/volume-index.ts';

/** Counts the services that need each image. */
class ImageIndex implements Follower {
  readonly counts = new Map<string, number>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#add(service, 1);
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'service') return;
    if (before?.spec === after?.spec && before?.previousSpec === after?.previousSpec) return;
    this.#add(before, -1);
    this.#add(after, 1);
  }

  #add(service: Service | null, step: number): void {
    for (const image of service === null ? [] : imagesOf(service)) {
      tally(this.counts, image, step);
    }
  }
}

const imageIndex = (view: StateView): ImageIndex => new ImageIndex(view);

export function neededAmong(view: StateView, { images, services, volumes }: NeededNames): NeededNames {
  const { counts } = view.derived(imageIndex);
  const hasUser = (name: string): boolean =>
    view
      .derived(volumeIndex)
      .records(name)
      .some(({ user }) => view.byName('service', user?.service ?? '') !== undefined);
  return {
    images: images.filter((image) => counts.has(image)),
    services: services.filter((id) => view.get('service', id) !== undefined),
    ...(volumes && { volumes: volumes.filter(hasUser) }),
  };
}
