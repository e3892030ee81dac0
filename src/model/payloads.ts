/** Keeps an empty secret or config apart from one whose payload a read has withheld. */
import type { ConfigSpec } from './spec.ts';

/** The fields of a spec that hold `data`, which is base64 and may be empty. */
export function payloadFields(data: string): Pick<ConfigSpec, 'data' | 'allowEmpty'> {
  return data === '' ? { data, allowEmpty: true } : { data };
}

/** The spec without its payload. The cluster refuses it, so a copy cannot replace the real payload. */
export function withheld({ allowEmpty: _allowEmpty, ...spec }: ConfigSpec): ConfigSpec {
  return { ...spec, data: '' };
}
