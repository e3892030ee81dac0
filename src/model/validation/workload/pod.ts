/** Validation rules for the options of a pod. */
import { usesNodeKernel } from '../../network/engine-runtimes.ts';
import { containersOf } from '../../pod.ts';
import type { TaskSpec } from '../../spec.ts';
import type { Problems } from '../schema.ts';

export function checkPodOptions(spec: TaskSpec, path: string, problems: Problems): void {
  const { pod, runtime, engineRuntime } = spec;
  if (pod === undefined) return;
  if (runtime === 'process' && pod.restart !== 'whole-task')
    problems.push(`${path}.restart: processes do not restart in place; use whole-task`);
  if (!usesNodeKernel(engineRuntime))
    problems.push(`${path}: containers of the runtime ${engineRuntime} cannot share namespaces; omit it`);
  const hasOwnPids = runtime === 'process' || containersOf(spec).some(({ pid }) => pid !== undefined);
  if (pod.sharesProcesses === true && hasOwnPids)
    problems.push(`${path}.sharesProcesses: only for containers without a pid setting`);
}
