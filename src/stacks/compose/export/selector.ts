/** Writes `x-selector` and `x-expose`. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import {
  exposedPortText,
  parseSelectorLabels,
  selectorLabelsText,
  selectorPortText,
} from '../../../model/network/port-syntax.ts';
import type { Selector } from '../../../model/network/selector.ts';
import { type Keys, section, some } from './values.ts';

export function selectorKeys({ selector, endpoint }: ServiceSpec): Keys {
  return {
    'x-selector': selector && selectorEntry(selector),
    'x-expose': some(endpoint.exposed?.map(exposedPortText)),
  };
}

function selectorEntry(selector: Selector): unknown {
  const { labels } = selector;
  const options = section({
    ports: some(selector.ports.map(selectorPortText)),
    ordinal: selector.ordinal,
    include_unready: selector.includeUnready || undefined,
    external_name: selector.externalName,
    addresses: selector.addresses,
  });
  const short = selectorLabelsText(labels);
  const read = parseSelectorLabels(short);
  if (options === undefined && read.ok && deepEqual(read.value, labels)) return short;
  return section({ labels: section(labels), ...options });
}
