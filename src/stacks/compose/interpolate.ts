/** Interpolates variables in the values of a compose file. Keys, `version` and top-level `x-` fields are skipped. */
import { type FilledPassword, isPassword } from '../plan/password-fields.ts';
import { composeError } from './compose-error.ts';
import { substitute } from './substitute.ts';
import type { Variables } from './variables.ts';
import { warn, type Warnings } from './yaml/reader.ts';
import { mapChildren, type ScalarNode, type YamlNode } from './yaml/tree.ts';

export interface Interpolation extends Variables {
  /** Collects the values that get a password. */
  readonly passwords?: FilledPassword[];
}

/** The tree with its variables replaced. Results are strings, which the readers also accept for numbers. */
export function interpolateTree(
  root: YamlNode,
  variables: Interpolation,
  warnings: Warnings,
  at = '',
): YamlNode {
  const warned = new Set<string>();
  const fill = (node: ScalarNode, template: string, path: string): ScalarNode => {
    const passwords: string[] = [];
    const result = substitute(template, (name) => {
      const value = variables.environment(name);
      if (value !== undefined && isPassword(name, value)) passwords.push(value);
      return value;
    });
    if (!result.ok) throw composeError(node.mark, `${path}: ${result.reason}`, { missing: result.missing });
    const { text, unset } = result.value;
    variables.passwords?.push(...passwords.map((password) => ({ text, password })));
    for (const name of unset) {
      if (warned.has(name)) continue;
      warned.add(name);
      const { file, line } = node.mark;
      const message = `the variable ${name} is not set; using an empty string`;
      warnings.push({ file, line, key: path, message, unsetVariable: name });
    }
    const filled = { ...node, value: text, text };
    const former = substitute(template, variables.formerEnvironment, 'former');
    if (!former.ok || former.value.text === text) return filled;
    return { ...filled, former: { ...node, value: former.value.text, text: former.value.text } };
  };
  const visit = (node: YamlNode, path: string): YamlNode => {
    if (node.kind !== 'scalar')
      return mapChildren(node, (value, key) => {
        if (value.kind === 'scalar' && !/[$\uFFFD]/.test(value.text)) return value;
        if (typeof key === 'number') return visit(value, `${path}[${key}]`);
        if (path !== '') return visit(value, `${path}.${key}`);
        return key.startsWith('x-') || key === 'version' ? value : visit(value, key);
      });
    if (node.text.includes('\uFFFD'))
      warn(
        warnings,
        node.mark,
        path,
        'a character is not valid UTF-8 and was replaced; save the file as UTF-8',
      );
    return node.text.includes('$') ? fill(node, node.text, path) : node;
  };
  return visit(root, at);
}
