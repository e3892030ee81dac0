/** What the worker does. Inputs and results are plain data. */
import { invalidArgument } from '../../../../../base/errors.ts';
import { systemRandom } from '../../../../../base/random.ts';
import { parseEnvFile } from '../../../../../stacks/compose/env-file.ts';
import { type Package, readPackage } from '../../../../../stacks/compose/package/package.ts';
import { notesOf, planPackage } from '../../../../../stacks/compose/package/plan.ts';
import { storedRelease } from '../../../../../stacks/compose/package/release.ts';
import type { StackPackage } from '../../../../../model/stack/definition.ts';
import type { ApiCaller } from '../../../../../projects/ports.ts';
import { targetOf } from '../../../../../projects/target.ts';
import type { Project } from '../editor/draft.ts';
import { type Choices, clusterOf, planDraft, type Prepared, targetOptions } from './plan.ts';
import { readExport, readFacts } from './reads.ts';
import { checkDraft } from './project.ts';
import { problemOf } from './problems.ts';

type PackageSource = Pick<StackPackage, 'file' | 'text' | 'values'>;

interface PackageRequest extends PackageSource {
  readonly stack: string;
}

export const jobs = {
  check: checkDraft,
  facts: (stack: string, api: ApiCaller): ReturnType<typeof readFacts> => readFacts(api, stack),
  export: (stack: string, api: ApiCaller): ReturnType<typeof readExport> => readExport(api, stack),
  plan: (
    { project, ...choices }: Choices & { readonly project: Project },
    api: ApiCaller,
  ): Promise<Prepared> => planDraft(project, api, choices),
  /** A note is an error here: nobody could see later that a `$` has cut a password short. */
  variables(text: string): Record<string, string> {
    const read = parseEnvFile(new TextEncoder().encode(text), 'compose', () => undefined);
    if (read.ok && read.value.notes.length === 0)
      return Object.fromEntries(read.value.assignments.map(({ name, value }) => [name, value]));
    throw invalidArgument(`invalid variables: ${read.ok ? read.value.notes.join('; ') : read.reason}`);
  },
  readPackage: ({ file, text }: Omit<PackageSource, 'values'>): Package => readPackage(file, text),
  notes: ({ file, text, values, stack }: PackageRequest): string =>
    notesOf(readPackage(file, text), stack, new Map(Object.entries(values))),
  async planPackage(
    { file, text, values: given, stack, ...choices }: PackageRequest & Choices,
    api: ApiCaller,
  ): Promise<Prepared> {
    const [from, values] = [readPackage(file, text), new Map(Object.entries(given))];
    const [services, secrets] = await Promise.all([
      api.call('service.list', { stack }),
      api.call('secret.list', { stack }),
    ]);
    const plan = planPackage(from, stack, values, { services, secrets }, systemRandom());
    const problems = plan.warnings.map(problemOf);
    const cluster = clusterOf(api, problems);
    const options = { ...targetOptions(cluster, choices), package: storedRelease({ from, values }) };
    return { target: await targetOf(cluster, plan, services, options), problems };
  },
};

export type Jobs = typeof jobs;
