/** What the worker does. Inputs and results are plain data. */
import type { ErrorCode } from '../../../../../base/errors.ts';
import { systemRandom } from '../../../../../base/random.ts';
import { toDefinition } from '../../../../../stacks/compose/definition.ts';
import { exportStack, type StackExport } from '../../../../../stacks/compose/export/export-stack.ts';
import { type ClusterObjects, runningStack } from '../../../../../stacks/compose/export/running-stack.ts';
import { type Package, readPackage } from '../../../../../stacks/compose/package/package.ts';
import { notesOf, planPackage } from '../../../../../stacks/compose/package/plan.ts';
import { storedRelease } from '../../../../../stacks/compose/package/release.ts';
import type { StackDefinition, StackPackage } from '../../../../../model/stack/definition.ts';
import type { StackManifests } from '../../../../../model/stack/manifests.ts';
import { specWarnings } from '../../../../../model/workload/warnings.ts';
import { type Checked, type LoadRequest, loadProject } from './project.ts';
import { type Problem, problemOf } from './problems.ts';

type PackageSource = Pick<StackPackage, 'file' | 'text' | 'values'>;

interface PackageRequest extends PackageSource {
  readonly stack: string;
  readonly existing: Parameters<typeof planPackage>[3];
}

export interface Prepared {
  readonly definition: StackDefinition;
  /** They are applied instead of the definition. */
  readonly manifests?: StackManifests | undefined;
  readonly problems: readonly Problem[];
}

export const jobs = {
  load: loadProject,
  /** Without the definition, which is costly to copy at each keystroke. */
  check: (request: LoadRequest): Checked => loadProject(request).checked,
  export: ({ stack, ...objects }: ClusterObjects & { readonly stack: string }): StackExport =>
    exportStack(runningStack(stack, objects)),
  volumeWarning: ({
    services,
    before,
  }: Record<'services' | 'before', StackDefinition['services']>): string | null =>
    specWarnings(services, before, '"x-volume-affinity: required" under deploy.placement').join('; ') || null,
  readPackage: ({ file, text }: Omit<PackageSource, 'values'>): Package => readPackage(file, text),
  notes: ({ file, text, values, stack }: Omit<PackageRequest, 'existing'>): string =>
    notesOf(readPackage(file, text), stack, new Map(Object.entries(values))),
  planPackage({ file, text, values: given, stack, existing }: PackageRequest): Prepared {
    const [from, values] = [readPackage(file, text), new Map(Object.entries(given))];
    const plan = planPackage(from, stack, values, existing, systemRandom());
    return {
      definition: { ...toDefinition(plan), package: storedRelease({ from, values }) },
      problems: plan.warnings.map(problemOf),
    };
  },
};

export type Jobs = typeof jobs;

export interface Job {
  readonly id: number;
  readonly name: keyof Jobs;
  readonly input: unknown;
}

export interface Reply {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}
