/** The translator's warnings as a client of the API gets them, for the write of one object. */
import { deepEqual } from '../../../base/deep-equal.ts';
import { valueAt } from '../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import type { StackWarning } from '../../../stacks/compose/yaml/reader.ts';

/** Fields that lack an effect for one reason share a warning, and only a change of their part repeats it. */
export function warningTexts(
  warnings: readonly StackWarning[],
  before: KubernetesObject | undefined,
  after: KubernetesObject | undefined,
): string[] {
  const isKnown = ({ key }: StackWarning): boolean => {
    const [, part] = /\.spec\.(\w+)/.exec(key) ?? [];
    if (before === undefined || after === undefined || part === undefined) return false;
    const [was, is] = [before, after].map((one) => valueAt(documentOf(one), 'spec', part));
    return was !== undefined && deepEqual(was, is);
  };
  const shown = warnings.filter((one) => one.isNotApplicable !== true || (one.lacksEffect && !isKnown(one)));
  return Array.from(Map.groupBy(shown, (one) => (one.lacksEffect ? one.message : one)).values(), (group) => {
    const { key, message } = group[0] as StackWarning;
    const lastOf = (path: string): string => path.slice(path.lastIndexOf('.') + 1);
    const others = new Set(group.map((one) => lastOf(one.key)).filter((name) => name !== lastOf(key)));
    return `${[key, ...others].join(', ')}: ${message}`;
  });
}
