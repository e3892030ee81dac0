/** Measures secrets and configs, the only objects that can be individually large. */
import type { StateView } from './view.ts';

/** The payload length of a secret or config, which is nearly its whole size; 0 for other objects. */
export function payloadLength(object: object): number {
  const { spec } = object as { readonly spec?: { readonly data?: unknown } };
  return typeof spec?.data === 'string' ? spec.data.length : 0;
}

/** The total payload length of all secrets and configs. */
export function payloadsLength(view: StateView): number {
  let characters = 0;
  for (const table of ['secret', 'config'] as const)
    for (const object of view.all(table)) characters += payloadLength(object);
  return characters;
}
