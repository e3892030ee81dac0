/** Plans a draft with the planner of the command line. It only reads from the cluster, and needs no DOM. */
import { systemClock } from '../../../../../base/clock.ts';
import { invalidArgument, SwarmdError } from '../../../../../base/errors.ts';
import type { StackTarget } from '../../../../../model/stack/api.ts';
import { unsupportedPart } from '../../../../../model/unsupported.ts';
import { pinStack } from '../../../../../projects/images.ts';
import { watchingTags } from '../../../../../projects/moved-tags.ts';
import type { ApiCaller, Cluster } from '../../../../../projects/ports.ts';
import { prepareProject } from '../../../../../projects/prepare.ts';
import { type TargetOptions, targetOf, warnOfDisabled } from '../../../../../projects/target.ts';
import type { StackPlan } from '../../../../../stacks/compose/load-stack.ts';
import { readManifests } from '../../../../../stacks/formats/detect.ts';
import { meaningOf, type Project } from '../editor/draft.ts';
import { withDeployedBinds } from './deployed.ts';
import { readFacts } from './reads.ts';
import { type Problem, problemOf, problemText, reportTo } from './problems.ts';
import { loadDraft } from './project.ts';
import { relative, workspaceOf } from './workspace.ts';

/** The choices of the review. */
export interface Choices {
  readonly prune: boolean;
  readonly updatesImages: boolean;
}

export interface Prepared {
  readonly target: StackTarget;
  readonly problems: readonly Problem[];
}

/** `swarmd dashboard` may be connected to a manager that is too old to look up an image. */
function withAnyManager(api: ApiCaller): ApiCaller {
  return {
    call: (method, params) =>
      api.call(method, params).catch((error: unknown) => {
        if (method !== 'image.lookup' || unsupportedPart(error) !== 'method') throw error;
        return { ...params, problem: 'this manager is too old' } as never;
      }),
  };
}

export function clusterOf(api: ApiCaller, problems: Problem[]): Cluster {
  const report = reportTo(problems);
  return {
    api: withAnyManager(api),
    clock: systemClock(),
    interrupt: new AbortController().signal,
    report: (kind, text) => report(kind, relative(text)),
  };
}

export function targetOptions(cluster: Cluster, { prune, updatesImages }: Choices): TargetOptions {
  const mode = updatesImages ? 'always' : 'changed';
  return { prune, withImages: (_api, services, existing) => pinStack(cluster, mode, services, existing) };
}

/** A stack that has services keeps its meaning, whatever the draft says. The draft must have a name. */
export async function planDraft(
  draft: Project,
  api: ApiCaller,
  choices: Choices = { prune: false, updatesImages: false },
): Promise<Prepared> {
  const { name: stack } = draft;
  const existing = await api.call('service.list', { stack });
  const project = { ...draft, meaning: meaningOf(existing) ?? draft.meaning };
  const facts = readManifests(draft.sources) === null ? undefined : await readFacts(api, stack);
  const { checked, plan, manifests: given } = await loadDraft({ project, facts });
  if (plan === null)
    throw invalidArgument(
      checked.problems
        .filter(({ level }) => level === 'error')
        .map(problemText)
        .join('\n'),
    );
  const request = { stack, definition: null, revision: null, prune: choices.prune };
  const derived = given && (await api.call('stack.plan', { ...request, manifests: given })).manifests;
  const problems = (derived?.warnings.map(problemOf) ?? checked.problems).filter(
    ({ level }) => level === 'warning',
  );
  const cluster = clusterOf(api, problems);
  let options = targetOptions(cluster, choices);
  let planned: StackPlan = plan;
  if (given && derived) {
    const { workloads } = derived;
    planned = { ...plan, services: workloads.map(({ spec }) => spec), manifests: { given, workloads } };
  } else if (checked.format === 'compose' && project.meaning === 'project') {
    const { files } = workspaceOf(project, reportTo(problems));
    const loaded = withDeployedBinds(
      plan,
      existing.map(({ spec }) => spec),
    );
    planned = (
      await prepareProject({ ...cluster, files }, loaded, { readOnly: true, prunes: choices.prune }).catch(
        rethrow,
      )
    ).plan;
    options = { ...options, retry: true, withImages: watchingTags(cluster, options.withImages, false) };
  }
  await warnOfDisabled(cluster, planned);
  const target = await targetOf(cluster, planned, existing, options);
  if (target.retry !== true || existing.length === 0) return { target, problems };
  // As with a commit, a draft that changes nothing runs no migration again.
  const { changes } = await api.call('stack.plan', target);
  return { target: { ...target, retry: changes.some(({ action }) => action !== 'keep') }, problems };
}

function rethrow(cause: unknown): never {
  if (!(cause instanceof SwarmdError)) throw cause;
  const { code, message, details } = cause;
  const unbuilt = details['unbuilt'] as readonly string[] | undefined;
  const text =
    unbuilt === undefined
      ? relative(message)
      : `no image has been built for ${unbuilt.join(', ')}, and the editor builds nothing; deploy the project from git`;
  throw new SwarmdError(code, text, { details, cause });
}
