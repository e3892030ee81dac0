/** Fits the names of Kubernetes objects, which may have 253 characters, into those that swarmd allows. */
import { NAME_LENGTH_MAX } from '../../../model/validation/names.ts';

/** FNV-1a. It only keeps shortened names apart, and the stack builder refuses a collision. */
export function nameHash(text: string): string {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return (hash >>> 0).toString(36).padStart(7, '0');
}

/** `name` if it is valid and short enough; otherwise its valid beginning, and a digest of `identity`. */
export function fitName(name: string, lengthMax: number, identity = name): string {
  const isValid = /^[A-Za-z0-9](?:[\w.-]*[A-Za-z0-9])?$/.test(name);
  if (isValid && name.length <= lengthMax && identity === name) return name;
  const stem = name
    .replace(/[^\w.-]/g, '-')
    .slice(0, Math.max(0, lengthMax - 8))
    .replace(/^[_.-]+|[_.-]+$/g, '');
  return stem === '' ? nameHash(identity) : `${stem}-${nameHash(identity)}`;
}

/** The name of a workload's pod, up to its ordinal or its task's ID. The whole must be a host name. */
export function podNameStem(name: string, isIndexed: boolean): string {
  const stem = isIndexed
    ? fitName(name, NAME_LENGTH_MAX - 4)
    : name.slice(0, NAME_LENGTH_MAX - 26).replace(/[-.]+$/, '');
  return `${stem}-`;
}
