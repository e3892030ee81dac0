/** Measures secrets, configs, objects of Kubernetes and staged chunks, the only objects that can be individually large. */
import { SwarmdError } from '../../base/errors.ts';
import { PAYLOADS_BYTES_MAX } from '../../model/defaults.ts';
import { noRoomText } from '../../model/status/texts.ts';
import type { DerivedState, StateView } from './view.ts';
import type { TableName } from '../../model/objects.ts';

/** The payload length of a secret or config, which is nearly its whole size, or the size of a chunk; 0 for other objects. */
export function payloadLength(object: object): number {
  const {
    spec,
    json,
    bytes = 0,
  } = object as {
    readonly spec?: { readonly data?: unknown; readonly object?: { readonly json: string } };
    readonly json?: string;
    readonly bytes?: number;
  };
  const text = spec?.data ?? spec?.object?.json ?? json;
  return typeof text === 'string' ? text.length : bytes;
}

const COUNTED: readonly TableName[] = ['secret', 'config', 'part', 'kubernetesObject'];

function payloadTotal(view: StateView): DerivedState & { characters: number } {
  let characters = 0;
  for (const table of COUNTED) for (const object of view.all(table)) characters += payloadLength(object);
  return {
    characters,
    tables: COUNTED,
    changed({ before, after }) {
      this.characters += payloadLength(after ?? {}) - payloadLength(before ?? {});
    },
  };
}

/** The total payload length of all secrets and configs, including removed ones that a revision keeps. */
export function payloadsLength(view: StateView): number {
  return view.derived(payloadTotal).characters;
}

/** Throws RESOURCE_EXHAUSTED if this much more base64 would exceed the cluster's total limit. */
export function requireRoom(view: StateView, addedLength: number): void {
  const bytes = ((payloadsLength(view) + addedLength) / 4) * 3;
  if (bytes <= PAYLOADS_BYTES_MAX) return;
  throw new SwarmdError('RESOURCE_EXHAUSTED', noRoomText(bytes, PAYLOADS_BYTES_MAX), {
    details: { bytes, limit: PAYLOADS_BYTES_MAX },
  });
}
