/**
 * Loads the stack files of a commit. It runs in a child process of the leader, as the hidden command `load-commit`.
 * Invariant: the result never depends on a file or a variable of the host.
 */
import { SwarmdError } from '../../../../base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL, supports } from '../../../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type { LoadedStack, ProjectOutcome } from '../../../calls/repositories.ts';
import { COMMIT_VARIABLE, type SourceProblem } from '../../../../model/follow/source.ts';
import { NO_VALUES } from '../../../../model/follow/values.ts';
import { containersOf } from '../../../../model/pod.ts';
import type { StackDefinition } from '../../../../model/stack/definition.ts';
import { exists } from '../../../../projects/files.ts';
import { loadProject } from '../../../../projects/load.ts';
import type { Reporter } from '../../../../projects/ports.ts';
import { loadWithValues } from '../../../../projects/values.ts';
import { hintAtTraefikLabels, reportWarnings } from '../../../../projects/warnings.ts';
import { toDefinition } from '../../../../stacks/compose/definition.ts';
import {
  type LoadStackInput,
  loadStack,
  readStackName,
  type StackPlan,
} from '../../../../stacks/compose/load-stack.ts';
import { readManifests } from '../../../../stacks/formats/detect.ts';
import { givenManifests } from '../../../../stacks/formats/kubernetes/given.ts';
import { loadManifests } from '../../../../stacks/formats/load.ts';
import { CommitFiles, isVirtualPath, ROOT, shown } from '../git/commit-files.ts';
import { readCommit } from './commit-input.ts';
import type { LoadPorts, LoadRequest } from './load-request.ts';
import { planCommit } from './plan-commit.ts';
import { watchValues } from './value-use.ts';

/** Errors and warnings are stored in the cluster's state. */
const LINES_MAX = 20;
const LINE_LENGTH_MAX = 500;

const NO_FILES = "the nodes do not have the repository's files";

/** The stack that the files describe, or their errors, one to a line. */
export async function loadCommit(
  request: LoadRequest,
  ports: LoadPorts,
): Promise<Result<LoadedStack, SourceProblem>> {
  const warnings = new Set<string>();
  const report: Reporter['report'] = (kind, text) => {
    if (kind === 'warning') return void warnings.add(text);
    const line = `${kind === 'note' ? 'note: ' : ''}${shown(text)}\n`;
    // A note that is lost is no reason to refuse the commit.
    ports.request({ kind: 'log', text: line }).catch(() => {});
  };
  try {
    return ok({ ...(await load(request, ports, report)), warnings: shortened([...warnings]) });
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const message = shortened(error.message.split('\n')).join('\n');
    return refuse({ reason: reasonOf(error), message, commit: request.commit });
  }
}

function reasonOf({ code, details }: SwarmdError): SourceProblem['reason'] {
  if ('sourceProblem' in details) return details['sourceProblem'] as SourceProblem['reason'];
  if (code === 'RESOURCE_EXHAUSTED') return 'TooLarge';
  return code === 'COMPOSE' || code === 'INVALID_ARGUMENT' ? 'InvalidFiles' : 'Refused';
}

async function load(
  request: LoadRequest,
  ports: LoadPorts,
  report: Reporter['report'],
): Promise<LoadedStack> {
  const { stack, spec, values, level = SUPPORTED_FEATURE_LEVEL } = request;
  const files = new CommitFiles(ports.objects, values?.files);
  // A placeholder in the `.env` that a checkout has sent must not stand for every commit.
  const env = { PWD: ROOT, ...values?.variables, [COMMIT_VARIABLE]: request.commit };
  const use = watchValues(values ?? NO_VALUES, files);
  const workspace = { files, cwd: ROOT, env: use.watchedVariables(env), report };
  const project = use.watchedProject(await readCommit(request, workspace));
  const { input } = project;
  const manifests = readManifests(input.sources);
  if (stack === '') {
    const none = { networks: [], secrets: [], configs: [] };
    const name = manifests === null ? readStackName(input) : (input.fallbackName ?? '');
    return { definition: { ...none, name, services: [], external: none, versioned: none }, warnings: [] };
  }
  const unusedBy = (plan?: StackPlan): ProjectOutcome => {
    const valueWarnings = shortened(use.warnings(stack, project, plan));
    return valueWarnings.length === 0 ? {} : { valueWarnings };
  };
  if (manifests?.format === 'kubernetes' && supports(level, 'kubernetesObjects')) {
    const given = givenManifests(manifests.documents, input.sources);
    return { definition: null, manifests: given, warnings: [], ...unusedBy() };
  }
  const read = (given: LoadStackInput): StackPlan => {
    if (manifests !== null) return loadManifests(manifests, stack, undefined, level);
    if (spec.project === undefined) return withoutOptionalBuilds(loadStack(given));
    return loadWithValues(given, { root: ROOT, exists: (path) => exists(files, path), report });
  };
  const job = request.planning?.job;
  const keys = job === undefined ? spec.project?.services : [job];
  const selection = await loadProject(workspace, project, keys, (given) => Promise.try(read, given));
  const needs = spec.project === undefined ? needsOfProject(selection.plan, input.isProject === true) : [];
  if (needs.length > 0) throw new SwarmdError('COMPOSE', needs.join('\n'));
  for (const note of input.notes ?? []) report('warning', note);
  reportWarnings(workspace, selection.plan, spec.strict);
  if (spec.project !== undefined) hintAtTraefikLabels(workspace, selection.plan, spec.project);
  const { plan, ...outcome } =
    input.isProject === true && request.planning !== undefined
      ? await planCommit(request, selection, { ...ports, files, report, onPacked: use.onPacked })
      : { plan: selection.plan };
  // The planner may have found the directory that an earlier `up` on a node used.
  const problems = isApplied(outcome, request) ? [] : pathsOnNodes(plan);
  if (problems.length > 0) throw new SwarmdError('COMPOSE', problems.join('\n'));
  return { ...outcome, definition: definitionOf(plan), warnings: [], ...unusedBy(selection.plan) };
}

function isApplied({ digest }: ProjectOutcome, { planning }: LoadRequest): boolean {
  return digest !== undefined && digest === planning?.appliedDigest;
}

/** Under `stack deploy --follow`, a service with both `build` and `image` runs the registry's image. */
function withoutOptionalBuilds(plan: StackPlan): StackPlan {
  return { ...plan, builds: plan.builds.filter(({ hasImage }) => !hasImage) };
}

/** What `stack deploy --follow` cannot provide. It deploys within a poll, which must not wait for a build. */
function needsOfProject({ relativeBinds, builds }: StackPlan, sendsFiles: boolean): string[] {
  return [
    ...(sendsFiles ? [] : relativeBinds).map(
      ({ origin }) =>
        `${origin}: a followed stack cannot bind a relative path, because ${NO_FILES}; use "swarmd up --follow", a config, a volume or an absolute path`,
    ),
    ...builds.map(
      ({ file, line, key }) =>
        `${file}:${line}: services.${key}.build: a followed stack builds nothing; use "swarmd up --follow", or name a registry's image in \`image\``,
    ),
  ];
}

/** The settings that a node would look up on its own disk. */
function pathsOnNodes({ services }: StackPlan): string[] {
  return services.flatMap(({ name, task }) =>
    containersOf(task).flatMap(({ image, dir = '', artifacts = [], mounts }) => {
      if ([image === '' ? dir : '', ...artifacts.map(({ source }) => source)].some(isVirtualPath))
        return `service ${name}: working_dir and x-artifacts cannot be relative paths, because ${NO_FILES}`;
      return mounts
        .filter(({ volume }) => isVirtualPath(volume?.driverOptions?.['device'] ?? ''))
        .map(
          ({ source }) =>
            `volume ${source}: its device cannot be in the repository, because ${NO_FILES}; bind the directory instead`,
        );
    }),
  );
}

function definitionOf(plan: StackPlan): StackDefinition {
  const definition = toDefinition(plan);
  const origins = Object.entries(definition.origins ?? {}).map(
    ([key, origin]) => [key, shown(origin)] as const,
  );
  return {
    ...definition,
    ...(plan.passwordFields && { passwordFields: plan.passwordFields }),
    origins: Object.fromEntries(origins),
    formerValues: (definition.formerValues ?? []).map(inRepository),
    formerPayloads: (definition.formerPayloads ?? []).map(inRepository),
  };
}

function inRepository<T extends { readonly origin: string }>(item: T): T {
  return { ...item, origin: shown(item.origin) };
}

function shortened(lines: readonly string[]): string[] {
  const first = lines.slice(0, LINES_MAX).map((line) => shown(line).slice(0, LINE_LENGTH_MAX));
  return lines.length > LINES_MAX ? [...first, `and ${lines.length - LINES_MAX} more`] : first;
}
