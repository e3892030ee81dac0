/** Answers which of a node's images, services and volumes are still needed, at a cost that grows only with the question. */
import type { NeededNames } from '../../../../model/session/needs.ts';
import { reverseIndex } from '../../../state/reverse-index.ts';
import type { StateView } from '../../../state/view.ts';
import { imagesOf } from './assignments.ts';
import { volumeIndex } from '../../../state/volume-index.ts';

/** The services that need each image. */
const imageIndex = reverseIndex('service', imagesOf, ['spec', 'previousSpec']);

export function neededAmong(view: StateView, { images, services, volumes }: NeededNames): NeededNames {
  const { ids } = view.derived(imageIndex);
  const hasUser = (name: string): boolean =>
    view
      .derived(volumeIndex)
      .records(name)
      .some(({ user }) => view.byName('service', user?.service ?? '') !== undefined);
  return {
    images: images.filter((image) => ids.has(image)),
    services: services.filter((id) => view.get('service', id) !== undefined),
    ...(volumes && { volumes: volumes.filter(hasUser) }),
  };
}
