/** The content of configs and secrets, between base64, bytes and text. */
import { CONFIG_BYTES_MAX, SECRET_BYTES_MAX } from '../../../../model/defaults.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import { bytesText } from '../../ui/format.ts';

export type FileKind = 'config' | 'secret';

export function bytesOf(base64: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
}

export function base64Of(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

/** Null if the bytes are not UTF-8 text. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    return bytes.includes(0) ? null : new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Why content of this size cannot be stored; null if it can. */
export function sizeProblem(kind: FileKind, bytes: number): string | null {
  const limit = kind === 'secret' ? SECRET_BYTES_MAX : CONFIG_BYTES_MAX;
  return bytes < limit
    ? null
    : `It has ${bytesText(bytes)}, and a ${kind} must be smaller than ${bytesText(limit)}.`;
}

/** The command reads the content from a file, or else from standard input. */
export function creationCommand(
  kind: FileKind,
  name: string,
  stack: string,
  file: string | undefined,
): string[] {
  const label = stack === '' ? [] : ['--label', `${STACK_LABEL}=${stack}`];
  return [kind, 'create', ...label, name === '' ? 'NAME' : name, file === undefined ? '-' : `./${file}`];
}
