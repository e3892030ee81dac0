/** Formats selector services and exposed ports. */
import type { ServiceView } from '../model/api.ts';
import { selectorText } from '../model/summary/texts.ts';
import { exposedPortText, selectorPortText } from '../model/network/port-syntax.ts';
import { isExternal } from '../model/network/selector.ts';

export function selectorFacts({ spec, selection }: ServiceView): [string, string | undefined][] {
  const { selector, endpoint } = spec;
  if (selector === undefined) return [['Exposed ports:', endpoint.exposed?.map(exposedPortText).join(' ')]];
  return [
    [isExternal(selector) ? 'Stands for:' : 'Selector:', selectorText(selector)],
    ['Ordinal:', selector.ordinal?.toString()],
    ['Includes unready:', selector.includeUnready === true ? 'yes' : undefined],
    ['Port map:', selector.ports.map(selectorPortText).join(' ')],
    ['Selected services:', selection?.services.join(', ')],
  ];
}
