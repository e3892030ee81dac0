/** The names and paths that a template can expand to, as patterns in which `*` stands for any text. */
import { parseTemplate, type TemplateNode } from '../../base/template-parse.ts';
import { cleanPath } from '../../model/access/grant.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import type { Annotations } from '../../model/spec.ts';
import { isTemplate } from '../../model/task-template.ts';
import { keptLineage, mayBeKeptFrom } from '../../model/volumes/kept.ts';

/** The placeholders that a service cannot choose. None expands to a slash or to nothing. */
const VARYING = new Set(['Service.ID', 'Node.ID', 'Node.Hostname', 'Task.ID', 'Task.Slot', 'Task.Ordinal']);

/** The stack of an object; '' for none. */
export function stackOf({ labels }: Pick<Annotations, 'labels'>): string {
  return labels[STACK_LABEL] ?? '';
}

/** Null for what is not understood, such as other labels, which can change while a task's spec stays. */
function partOf(node: TemplateNode, service: Annotations): string | null {
  if (node.kind === 'text') return node.text;
  if (node.kind !== 'output') return null;
  const { expression } = node;
  if (expression.kind === 'call' && expression.name === 'index' && expression.args.length === 2) {
    const [map, key] = expression.args;
    const isLabels = map?.kind === 'field' && map.from === '' && map.path.join('.') === 'Service.Labels';
    return isLabels && key?.kind === 'literal' && key.value === STACK_LABEL ? stackOf(service) : null;
  }
  const field = expression.kind === 'field' && expression.from === '' ? expression.path.join('.') : '';
  if (field === 'Service.Name') return service.name;
  if (field === 'Task.Name') return `${service.name}.*`;
  return VARYING.has(field) ? '*' : null;
}

function partsOf(text: string, service: Annotations): readonly (string | null)[] {
  if (!isTemplate(text)) return [text];
  const nodes = parseTemplate(text);
  return nodes.ok ? nodes.value.map((node) => partOf(node, service)) : [null];
}

/** The pattern of a volume's name or a host name. */
export function namePattern(text: string, service: Annotations): string {
  const parts = partsOf(text, service);
  const unknown = parts.indexOf(null);
  return unknown < 0 ? parts.join('') : `${parts.slice(0, unknown).join('')}*`;
}

/** The pattern of a mount's source, and the volumes whose kept data it may name. */
export function volumePatterns(source: string, service: Annotations): string[] {
  const pattern = namePattern(source, service);
  const [start = ''] = pattern.split('*', 1);
  // The placeholders of `VARYING` can supply the digits of a time, but not the word before them.
  const isOpen = start !== pattern && (!start.endsWith('.') || partsOf(source, service).includes(null));
  const origin = isOpen ? mayBeKeptFrom(start) : null;
  return [...keptLineage(pattern), ...(origin === null ? [] : keptLineage(origin))];
}

/** A clean path, or `DIRECTORY/*` if it varies. What is not understood may contain `..`, and so be any path. */
export function pathPattern(text: string, service: Annotations): string {
  const parts = partsOf(text, service);
  return parts.includes(null) ? '/*' : literalPath(parts.join(''));
}

/** Like {@link pathPattern}, for a path that is not expanded. */
export function literalPath(text: string): string {
  if (!text.startsWith('/')) return '/*';
  return cleanPath(text).replace(/[^/]*\*.*$/s, '*');
}

/** Whether two patterns may have a name in common. It errs towards true. */
export function mayOverlap(a: string, b: string): boolean {
  const [startA = '', startB = ''] = [a.split('*', 1)[0], b.split('*', 1)[0]];
  return (
    a === b || (startA !== a && startB.startsWith(startA)) || (startB !== b && startA.startsWith(startB))
  );
}
