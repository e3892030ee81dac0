/** Text of which a part is known only when a task starts, and the expansion of `$(NAME)` in it. */
import type { Field } from '../../field.ts';

/** A placeholder such as `.Task.Ordinal`, a variable that only the node can resolve, or plain text. */
export type Part = string | { readonly placeholder: string } | { readonly variable: string };
export type Text = readonly Part[];

/** The longest argument or variable that Linux passes to a program. */
const EXPANDED_LENGTH_MAX = 128 * 1024;

export const ORDINAL: Part = { placeholder: '.Task.Ordinal' };
export const TASK_ID: Part = { placeholder: '.Task.ID' };

/** Undefined unless all of it is known now. */
export function plainText(text: Text): string | undefined {
  return text.every((part) => typeof part === 'string') ? text.join('') : undefined;
}

export function hasVariable(text: Text): boolean {
  return text.some((part) => typeof part !== 'string' && 'variable' in part);
}

/** Replaces `$(NAME)` as the kubelet does: `$$` is `$`, and a name that `lookUp` does not know stays as it is. */
export function expand(field: Field, lookUp: (name: string) => Text | undefined): Text {
  const source = field.text();
  if (!source.includes('$')) return [source];
  const parts: Part[] = [];
  let length = 0;
  // Past the last parenthesis no reference can end, and looking for one at each `$(` would take quadratic time.
  const end = source.lastIndexOf(')') + 1;
  const pieces = [
    ...source.slice(0, end).split(/(\$\$|\$\([^)]*\))/),
    source.slice(end).replaceAll('$$', '$$'),
  ];
  for (const [index, piece] of pieces.entries()) {
    const value =
      index % 2 === 0 || index === pieces.length - 1
        ? undefined
        : piece === '$$'
          ? ['$']
          : lookUp(piece.slice(2, -1));
    for (const part of value ?? [piece]) {
      if (value !== undefined) length += typeof part === 'string' ? part.length : 16;
      if (length > EXPANDED_LENGTH_MAX)
        throw field.error(`its variables expand to more than ${EXPANDED_LENGTH_MAX} characters`);
      append(parts, part);
    }
  }
  return parts;
}

function append(parts: Part[], part: Part): void {
  const last = parts.at(-1);
  if (typeof part === 'string' && typeof last === 'string') parts[parts.length - 1] = last + part;
  else parts.push(part);
}

export interface Notation {
  /** The node fills `{{…}}` in this place. */
  readonly isTemplate: boolean;
  /** The node expands `$(NAME)` in this place. */
  readonly isExpanded: boolean;
}

/** Writes the text for a spec, so that its plain parts reach the task as they are. */
export function written(text: Text, { isTemplate, isExpanded }: Notation): string {
  const parts: Part[] = [];
  for (const part of text) append(parts, part);
  const write = (part: Part, index: number): string => {
    if (typeof part !== 'string')
      return 'variable' in part ? `$(${part.variable})` : `{{${part.placeholder}}}`;
    const isLast = index === parts.length - 1;
    const kept = isExpanded ? part.replace(isLast ? /\$(?=[$(])/g : /\$(?=[$(]|$)/g, '$$$$') : part;
    return isTemplate ? kept.replace(isLast ? /\{\{/g : /\{\{|\{$/g, '{{"$&"}}') : kept;
  };
  return parts.map(write).join('');
}

/** For host names, mounts and payloads. */
export function template(text: Text): string {
  return written(text, { isTemplate: true, isExpanded: false });
}
