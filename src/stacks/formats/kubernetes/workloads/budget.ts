/** PodDisruptionBudgets. One that covers several workloads makes them a group. */
import { NAME_LENGTH_MAX } from '../../../../model/validation/names.ts';
import { podsText, readLabelSelector, selectorText, type WorkloadIndex } from '../label-selector.ts';
import { fitName } from '../names.ts';
import { awaits, type Manifest, type Workload } from '../objects.ts';
import { readTaskCount } from '../quantities.ts';
import { compact } from '../../../../base/compact.ts';
import { CONTROLLER_LABEL } from '../../../../model/kubernetes/pod-metadata.ts';

const ONLY_EVICTIONS =
  "swarmd's own drain has no budget for jobs, DaemonSets or single pods; `kubectl drain` respects it";

export function readBudget(manifest: Manifest, index: WorkloadIndex<Workload>): void {
  const { field, namespace, apiVersion, key } = manifest;
  const spec = field.required('spec');
  const [minAvailable, maxUnavailable] = ['minAvailable', 'maxUnavailable'].map((name) => {
    const count = spec.get(name);
    return count === undefined || count.text() === '' ? undefined : readTaskCount(count);
  });
  if (minAvailable !== undefined && maxUnavailable !== undefined)
    throw spec.error('has both minAvailable and maxUnavailable; remove one');
  if ((minAvailable ?? maxUnavailable) === undefined) return field.withoutEffect('it sets no limit');
  const policy = spec.get('unhealthyPodEvictionPolicy');
  if (policy?.text() !== 'AlwaysAllow')
    policy?.notApplicable('a pod that is not ready may always be evicted');
  const stated = spec.get('selector');
  const selector = stated === undefined ? [] : readLabelSelector(stated);
  // An empty selector selects all pods only since policy/v1.
  if (stated === undefined || (selector.length === 0 && apiVersion !== 'policy/v1'))
    return field.ignore('it has no selector');
  const selected = index.select(namespace, selector);
  if (selected.length === 0 && selector.some((one) => CONTROLLER_LABEL.test(one.key)))
    return field.withoutEffect(ONLY_EVICTIONS);
  if (selected.length === 0 && awaits(manifest, podsText(selector))) return;
  if (selected.length === 0)
    return field.ignore(`its selector ${selectorText(selector)} selects no pod in the files`);
  const members = selected.filter((one) => one.spec.mode.kind === 'replicated');
  if (members.length < selected.length) (members.length === 0 ? field : stated).withoutEffect(ONLY_EVICTIONS);
  if (members.length === 0) return;
  const covered = members.find((one) => one.spec.disruptionBudget !== undefined);
  if (covered !== undefined)
    return field.ignore(`another budget covers ${covered.manifest.field.path}, and a service has only one`);
  const group = members.length > 1 ? fitName(key.replaceAll('.', '-'), NAME_LENGTH_MAX, key) : undefined;
  for (const member of members)
    member.spec = { ...member.spec, disruptionBudget: compact({ minAvailable, maxUnavailable, group }) };
}
