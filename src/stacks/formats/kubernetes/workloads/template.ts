/** What a workload takes from its pod's template as a whole. */
import type { TaskSpec } from '../../../../model/spec.ts';
import { ANNOTATIONS_LABEL } from '../../../../model/workload/rollout.ts';
import type { YamlNode } from '../../../compose/yaml/tree.ts';
import type { Field } from '../../field.ts';
import { nameHash } from '../names.ts';
import type { PodContext } from '../pod/context.ts';
import { readSeconds } from '../quantities.ts';

const sorted = <T>(entries: Iterable<[string, T]>): [string, T][] =>
  [...entries].sort(([a], [b]) => (a < b ? -1 : 1));

/** The task with a label that changes with the template's annotations. Those of a single Pod change in place. */
export function withAnnotations(task: TaskSpec, { annotations, manifest }: PodContext): TaskSpec {
  const entries = sorted(Object.entries(annotations));
  if (entries.length === 0 || manifest.kind === 'Pod') return task;
  const labels = { ...task.container.labels, [ANNOTATIONS_LABEL]: nameHash(JSON.stringify(entries)) };
  return { ...task, container: { ...task.container, labels } };
}

/** Changes with the value, but not with its layout or the order of its keys. */
export function contentDigest({ node }: Field): string {
  const plain = (one: YamlNode): unknown => {
    if (one.kind === 'scalar') return one.value === null ? '' : one.text;
    if (one.kind === 'sequence') return one.items.map(plain);
    return sorted(one.entries).map(([key, { value }]) => [key, plain(value)]);
  };
  return nameHash(JSON.stringify(plain(node)));
}

export function readPodDeadline(spec: Field, mayEnd: boolean): number | undefined {
  const field = spec.get('activeDeadlineSeconds');
  if (mayEnd) return readSeconds(field) || undefined;
  field?.ignore('as in Kubernetes, only a Job or a single Pod has a time limit');
  return undefined;
}
