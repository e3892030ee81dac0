/**
 * The service labels of a task that runs an earlier version, as during a dependency hold or a canary trial.
 * A few labels describe the program, and stay with its version. All others describe the service as it is now:
 * its stack, its owner, whether it is stopped, and what selects it.
 */
import { type Labels, SOCKET_LABEL, socketChoice } from '../../../model/meta.ts';
import { STACK_IMAGE_LABEL } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { BLANK_LABEL, blankVolumes, INHERITED_LABEL } from '../../../model/stack/sent-files.ts';
import type { TaskTemplate } from '../../../model/status/dependency-status.ts';
import { runSameTasks } from '../../../model/task-currency.ts';
import { DEFAULT_RESTART_LABEL } from '../../../model/workload/one-shot.ts';
import { SAFE_UPDATE_LABEL } from '../../../model/workload/safe-update.ts';
import { SLOW_START_LABEL } from '../../../model/workload/slow-start.ts';

const VERSION_LABELS: ReadonlySet<string> = new Set([
  SLOW_START_LABEL,
  SAFE_UPDATE_LABEL,
  DEFAULT_RESTART_LABEL,
  SOCKET_LABEL,
  BLANK_LABEL,
  INHERITED_LABEL,
  STACK_IMAGE_LABEL,
]);

/** The labels of `spec` as they apply to `template`. A change of labels alone is meant for its tasks too. */
export function versionLabels(spec: ServiceSpec, template: TaskTemplate): Labels {
  const { labels = spec.labels } = template;
  if (labels === spec.labels || runSameTasks(template, spec)) return spec.labels;
  return Object.fromEntries([
    ...Object.entries(spec.labels).filter(([key]) => !VERSION_LABELS.has(key)),
    ...Object.entries(labels).filter(([key]) => VERSION_LABELS.has(key)),
  ]);
}

/** A new task gets the engine's socket, or deletes committed files, only if both versions say so. */
export function taskLabels(spec: ServiceSpec, template: TaskTemplate): Labels {
  const labels = versionLabels(spec, template);
  if (labels === spec.labels) return labels;
  const { [SOCKET_LABEL]: socket, [BLANK_LABEL]: _blank, ...others } = labels;
  const latestSocket = socketChoice(spec.task.container.labels, spec.labels);
  const isRevoked = socket === 'engine' && latestSocket !== 'engine';
  const blank = new Set(blankVolumes({ labels })).intersection(new Set(blankVolumes(spec)));
  return {
    ...others,
    ...(socket !== undefined && !isRevoked && { [SOCKET_LABEL]: socket }),
    ...(blank.size > 0 && { [BLANK_LABEL]: [...blank].join() }),
  };
}
