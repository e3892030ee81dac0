/**
 * What 0.2.0 made of the manifests that a service is translated from (ADR 117).
 * Invariant: later translations only add to that. So a service that 0.2.0 deployed can stay without the additions, and
 * keep its tasks, until its files change.
 */
import { createHash } from 'node:crypto';
import { compact } from '../../base/compact.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { supports } from '../../base/feature-level.ts';
import type { FormerTranslation } from '../../model/kubernetes/objects.ts';
import { mapContainers } from '../../model/pod.ts';
import {
  allEntries,
  containerEntries,
  type Entry,
  serviceEntries,
  valueAt,
  withSetting,
} from '../../model/settings/entries.ts';
import type { ContainerSpec, Probe, Probes, ServiceSpec } from '../../model/spec.ts';
import { JOB_RULES } from '../../model/workload/job-config.ts';
import { ANNOTATIONS_LABEL } from '../../model/workload/rollout.ts';
import { normalForm } from '../../stacks/plan/equivalent.ts';
import { mapServiceFiles } from '../../stacks/plan/resolve.ts';
import { withoutRunLabels } from '../../model/workload/run-labels.ts';

/** A spec that lacks something must never run without it. */
const isAdded = ({ since, path }: Entry): boolean =>
  supports(since?.level ?? 0, 'kubernetesObjects') && path.at(-1) !== 'waitsFor';

function withoutSettings<T extends object>(subject: T, entries: readonly Entry[]): T {
  return entries.filter(isAdded).reduce((rest, entry) => withSetting(rest, entry, undefined), subject);
}

function formerProbes(probes: Probes): Probes {
  const all = Object.entries(probes) as [string, Probe][];
  return Object.fromEntries(all.map(([kind, { stopGraceMs: _grace, ...probe }]) => [kind, probe]));
}

function formerContainer(container: ContainerSpec): ContainerSpec {
  const { [ANNOTATIONS_LABEL]: _annotations, ...labels } = container.labels;
  return {
    ...withoutSettings(container, containerEntries),
    labels,
    ...(container.probes && { probes: formerProbes(container.probes) }),
    mounts: container.mounts.map(({ group: _group, ...mount }) => mount),
    secrets: container.secrets.map(({ onChange: _onChange, ...file }) => file),
    configs: container.configs.map(({ onChange: _onChange, ...file }) => file),
  };
}

/** The service as 0.2.0 translated it. A cluster of that release can store nothing else. */
export function withoutAdditions(spec: ServiceSpec): ServiceSpec {
  const { mode, identity, rollout, job } = spec;
  // These two were expressed by older settings.
  const isHeld =
    identity && rollout?.strategy === 'on-delete' && mode.kind === 'replicated' && mode.replicas > 0;
  const former = {
    ...spec,
    task: mapContainers(withoutRunLabels(spec.task), formerContainer),
    ...(isHeld === true && { identity: { ...identity, partition: mode.replicas } }),
    ...(job?.suspended === true &&
      mode.kind === 'replicated-job' && { mode: { ...mode, totalCompletions: 0 } }),
  };
  return withoutSettings(former, serviceEntries);
}

/** Marathon's definitions are not stored, so a label says which additions the last deployment of a service had. */
const ADDITIONS_LABEL = 'swarmd.additions';

function additionsOf(spec: ServiceSpec): string {
  const values = allEntries.filter(isAdded).map(({ path }) => [path.join('.'), valueAt(spec, path)] as const);
  return digestOf(Object.fromEntries(values)).slice(0, 12);
}

/** Labels a service of Marathon's whose files can have additions without any other change. */
export function markAdditions(spec: ServiceSpec): ServiceSpec {
  if (spec.task.pod === undefined && spec.task.container.probes === undefined) return spec;
  return { ...spec, labels: { ...spec.labels, [ADDITIONS_LABEL]: additionsOf(spec) } };
}

/** `spec` with the stored task, if 0.2.0 made that of the same definition of Marathon's. */
export function keepUnmarkedTask(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const mark = spec.labels[ADDITIONS_LABEL];
  if (mark === undefined || mark !== additionsOf(spec) || (stored.labels[ADDITIONS_LABEL] ?? mark) !== mark)
    return spec;
  const isSame = deepEqual(programOf(normalForm(withoutAdditions(spec))), programOf(normalForm(stored)));
  return isSame ? { ...spec, task: { ...stored.task, placement: spec.task.placement } } : spec;
}

/** The content of a secret or config, by its name in a spec. */
export type ContentOf = (kind: 'secret' | 'config', name: string) => string | undefined;

/** 0.2.0 put the values of plain variables into a command, where nodes do that since. */
function withVariablesExpanded({ expandVariables, ...container }: ContainerSpec): ContainerSpec {
  const lines = container.env.filter((line) => !line.startsWith('SWARMD_COPY_OF_'));
  const values = new Map<string, string>();
  const expand = (text: string): string =>
    expandVariables === true
      ? text.replace(/\$\$|\$\(([^$()]*)\)/g, (all, name?: string) =>
          name === undefined ? '$' : (values.get(name) ?? all),
        )
      : text;
  const env = lines.map(expand);
  for (const line of env) values.set(line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1));
  const { command, args } = container;
  return {
    ...container,
    env,
    ...(command && { command: command.map(expand) }),
    ...(args && { args: args.map(expand) }),
  };
}

/** With the contents in place of the names, which differ between versions. */
function comparable(spec: ServiceSpec, contentOf: ContentOf): ServiceSpec {
  const task = { ...mapContainers(withoutRunLabels(spec.task), withVariablesExpanded), forceUpdate: 0 };
  const plain = normalForm({ ...spec, task, dependsOn: [] });
  return mapServiceFiles(plain, (kind, { name }) => ({ id: '', name: contentOf(kind, name) ?? name }));
}

/** 0.3.0 did not read a Job's policies, so they are no sign that its files have changed. */
function withoutJobRules(spec: ServiceSpec): ServiceSpec {
  if (spec.job?.templateDigest === undefined) return spec;
  const kept = Object.entries(spec.job).filter(([key]) => !JOB_RULES.some((rule) => rule === key));
  return { ...spec, job: Object.fromEntries(kept) };
}

const programOf = ({ task }: ServiceSpec): unknown => ({ ...task, placement: null });
const digestOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('base64url');

/** A spec whose references are names. */
export interface Translation {
  readonly spec: ServiceSpec;
  readonly contentOf: ContentOf;
}

/**
 * The spec that keeps the tasks of `running`; null unless 0.2.0 made those of the same files.
 * @param former what the files were translated to when this was first found. It shows a change that only an addition has.
 */
export function keepFormerTasks(
  derived: Translation,
  running: Translation,
  former: FormerTranslation | undefined,
): { readonly spec: ServiceSpec; readonly former: FormerTranslation } | null {
  const reduced = withoutAdditions(derived.spec);
  const [is, was] = [comparable(reduced, derived.contentOf), comparable(running.spec, running.contentOf)];
  if (!deepEqual(programOf(is), programOf(was))) return null;
  const whole = comparable(withoutJobRules(derived.spec), derived.contentOf);
  const template = derived.spec.job?.templateDigest;
  const now = { spec: digestOf(whole), task: digestOf(programOf(whole)), ...compact({ template }) };
  const task = { ...running.spec.task, placement: reduced.task.placement };
  if (former === undefined || now.spec === former.spec) return { spec: { ...reduced, task }, former: now };
  if (now.task !== former.task) return null;
  return { spec: { ...derived.spec, task }, former };
}

/** Whether `running` is a Job of 0.2.0 with the template of `derived`. Any write of its task would run it again. */
export function isSameFormerJob(
  derived: ServiceSpec,
  running: ServiceSpec,
  former: FormerTranslation,
): boolean {
  return (
    former.template !== undefined &&
    former.template === derived.job?.templateDigest &&
    running.job === undefined &&
    deepEqual(withoutAdditions(derived).mode, running.mode)
  );
}
