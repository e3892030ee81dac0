/** Loads the files of the editor as `up` or `stack deploy` does, and reports what else they ask for. */
import { SwarmdError } from '../../../../../base/errors.ts';
import { supports } from '../../../../../base/feature-level.ts';
import { refuse } from '../../../../../base/result.ts';
import { decodeText } from '../../../../../base/text-file.ts';
import { overlaps, pathInside } from '../../../../../model/volumes/directories.ts';
import { bindUses } from '../../../../../projects/binds/uses.ts';
import { readProject } from '../../../../../projects/find.ts';
import { loadProject, type ProjectPlan } from '../../../../../projects/load.ts';
import { loadSources, readSources } from '../../../../../projects/sources.ts';
import type { StackBind } from '../../../../../stacks/compose/load-context.ts';
import type { LoadStackInput, StackPlan } from '../../../../../stacks/compose/load-stack.ts';
import { type Format, readManifests } from '../../../../../stacks/formats/detect.ts';
import { givenManifests } from '../../../../../stacks/formats/kubernetes/given.ts';
import type { Neighbours } from '../../../../../stacks/formats/kubernetes/objects.ts';
import { loadManifests, requireStackName } from '../../../../../stacks/formats/load.ts';
import type { ClusterFacts } from '../../../../../stacks/formats/stack-builder.ts';
import type { StackManifests } from '../../../../../model/stack/manifests.ts';
import {
  attachmentFor,
  attachmentsIn,
  type Draft,
  ENV_FILE,
  NOT_KEPT,
  type Project,
} from '../editor/draft.ts';
import { type Problem, problemOf, problemsIn, reportTo } from './problems.ts';
import { DIRECTORY, relative, workspaceOf } from './workspace.ts';

/** The project's own directory, and names such as `nginx.conf`, `.env` and `Caddyfile`. */
const NO_DATA = /^\.$|[^/]\.\w+$|\.env$|[A-Z][a-z]+file$/;
const UNNAMED = 'unnamed-stack';
/** With these, an object that is not in the files is no error: the stack may have it. */
const NO_NEIGHBOURS: Neighbours = { workloads: () => [], namespaces: () => new Map() };

export interface LoadRequest {
  readonly project: Project;
  readonly facts?: ClusterFacts | undefined;
}

export interface Checked {
  readonly format: Format | 'compose';
  /** The stack's name; empty if it has none, or the files have errors. */
  readonly name: string;
  readonly problems: readonly Problem[];
  /** The variables and the paths that the files asked for. */
  readonly variables: readonly string[];
  readonly files: readonly string[];
  /** The sources of relative binds, which may be files or directories. */
  readonly binds: readonly string[];
  readonly hasProfiles: boolean;
  /** The variables and attachments that have no part in a secret. Null if the files have errors. */
  readonly plain: { readonly variables: readonly string[]; readonly files: readonly string[] } | null;
}

export interface LoadedDraft {
  readonly checked: Checked;
  readonly plan: ProjectPlan | null;
  /** Set if the managers translate the files, with the objects that the stack has. The plan is then not theirs. */
  readonly manifests?: StackManifests;
}

export async function loadDraft({ project, facts }: LoadRequest): Promise<LoadedDraft> {
  const asked = { variables: new Set<string>(), files: new Set<string>() };
  const problems = omittedSecrets(project);
  let format: Checked['format'] = 'compose';
  let plan: ProjectPlan | null = null;
  let given: StackManifests | undefined;
  try {
    const manifests = readManifests(project.sources);
    if (manifests === null) plan = await loadCompose(project, asked, problems);
    else {
      format = manifests.format;
      if (format === 'kubernetes' && facts !== undefined && supports(facts.level ?? 0, 'kubernetesObjects'))
        given = givenManifests(manifests.documents, project.sources);
      const cluster = facts && { ...facts, ...(given && { neighbours: NO_NEIGHBOURS }) };
      plan = loadManifests(manifests, requireStackName(project.name || UNNAMED), cluster);
    }
    problems.push(...localDependencies(project, plan), ...plan.warnings.map(problemOf));
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    problems.push(...problemsIn(error.message, 'error'));
  }
  const valid = problems.some(({ level }) => level === 'error') ? null : plan;
  const binds = [
    ...new Set(plan && sentBinds(project, plan).map(({ source }) => pathInside(DIRECTORY, source) || '.')),
  ];
  const checked: Checked = {
    format,
    name: plan === null || (project.name === '' && plan.name === UNNAMED) ? '' : plan.name,
    problems: problems.map((one) => ({ ...one, file: relative(one.file), message: relative(one.message) })),
    variables: [...asked.variables].filter((name) => !/^COMPOSE_(?:PROFILES|PROJECT_NAME)$/.test(name)),
    // The loader looks for a `.env` beside each included file, only to warn that it is not read.
    files: [...asked.files].filter(
      (path) =>
        !/(?:^|\/)\.env$/.test(path) ||
        problems.some(({ message }) => message.includes(`no such file: ${path};`)),
    ),
    binds,
    hasProfiles: project.profiles !== '' || (plan?.disabledServices.length ?? 0) > 0,
    plain: valid === null ? null : plainInputs(project, valid, asked.files, binds),
  };
  return {
    checked,
    plan: valid,
    ...(given && { manifests: given }),
  };
}

/** Also refuses the binds whose files were probably forgotten. The planner would give them an empty directory. */
export async function checkDraft(request: LoadRequest & { readonly project: Draft }): Promise<Checked> {
  const { attachments, filled } = request.project;
  const { checked, plan } = await loadDraft(request);
  const uses = plan === null ? [] : bindUses({ ...plan, relativeBinds: sentBinds(request.project, plan) });
  const written = uses.flatMap(({ path, mount }) => (mount.readOnly ? [] : path));
  const forgotten = uses.flatMap(({ bind, path: inside }) => {
    const path = inside || '.';
    const isData = written.some((one) => overlaps(one, inside)) && !NO_DATA.test(path);
    return (isData && !filled.includes(path)) || attachmentsIn(attachments, path).length > 0
      ? []
      : problemsIn(relative(`${bind.origin}: add ${path} under Files`), 'error');
  });
  return { ...checked, problems: [...checked.problems, ...forgotten] };
}

async function loadCompose(
  project: Project,
  asked: Record<'variables' | 'files', Set<string>>,
  problems: Problem[],
): Promise<ProjectPlan> {
  const { name, sources, attachments, profiles, meaning } = project;
  const workspace = workspaceOf(project, reportTo(problems));
  const file = sources.map((one) => one.file);
  const envFile = attachmentFor(attachments, ENV_FILE) === undefined ? [] : [ENV_FILE];
  const profile = profiles.split(/[\s,]+/).filter(Boolean);
  const files = { composeFile: file, envFile, profile };
  const read =
    meaning === 'project'
      ? (await readProject(workspace, { file, envFile, profile })).input
      : await readSources(workspace, null, files);
  const input: LoadStackInput = { ...read, stack: name || read.stack, fallbackName: UNNAMED };
  const asking: LoadStackInput = {
    ...input,
    environment(variable) {
      asked.variables.add(variable);
      return input.environment(variable);
    },
    readFile(absolute) {
      const path = relative(absolute);
      asked.files.add(path);
      return workspace.files.stat(absolute) === undefined
        ? refuse(`no such file: ${path}; add it under Files`)
        : input.readFile(absolute);
    },
  };
  // The services of inactive profiles ask for nothing.
  return (await loadProject(workspace, { input, files }, [], () => loadSources(workspace, asking, files)))
    .plan;
}

/** The marker of a restored draft must never become the content of a secret. */
function omittedSecrets({ sources }: Project): Problem[] {
  const message = 'the content of this secret was not kept with the draft; enter it again';
  return sources
    .filter(({ text }) => text.includes(NOT_KEPT))
    .flatMap(({ file, text }) =>
      text
        .split('\n')
        .flatMap((line, at) =>
          line.includes(NOT_KEPT) ? [{ level: 'error', file, line: at + 1, message } as const] : [],
        ),
    );
}

/** The binds that the planner replaces by the added files, or by volumes. */
function sentBinds({ meaning }: Project, { relativeBinds }: StackPlan): readonly StackBind[] {
  return relativeBinds.filter(
    ({ source }) => meaning === 'project' && pathInside(DIRECTORY, source) !== null,
  );
}

/** What only a command on the machine that has the files can do. */
function localDependencies(project: Project, plan: StackPlan): Problem[] {
  const { builds, relativeBinds, services, declaredAt } = plan;
  const isProject = project.meaning === 'project';
  const problem = isProject
    ? 'a path needs a directory of your machine; use a bind that starts with ./, an absolute path or a volume'
    : 'a path is relative, and only a Compose project sends files to the nodes; use an absolute path, a volume or a config';
  const sent = sentBinds(project, plan);
  const bound = new Set<unknown>(relativeBinds.map(({ source }) => source));
  const withoutBinds = (key: string, value: unknown): unknown =>
    key === 'source' && bound.has(value) ? '' : value;
  const places = [
    ...relativeBinds.flatMap((bind) => (sent.includes(bind) ? [] : bind.origin)),
    ...services
      .filter(({ task }) => JSON.stringify(task, withoutBinds).includes(DIRECTORY))
      .map(({ name }) => declaredAt.services.get(name) ?? name),
  ];
  return [
    ...builds.map(({ file, line, key, hasImage }): Problem => {
      const start = `services.${key}.build: the editor builds nothing`;
      if (!hasImage && !isProject)
        return { level: 'error', file, line, message: `${start}; name an \`image\`, or deploy from git` };
      const message = `${start}, so the service runs the image that ${hasImage ? 'it names' : 'was built last'}; to build it, deploy from git`;
      return { level: 'warning', file, line, message };
    }),
    ...places.flatMap((place) => problemsIn(`${place}: ${problem}`, 'error')),
  ];
}

function plainInputs(
  project: Project,
  { secrets }: StackPlan,
  read: ReadonlySet<string>,
  binds: readonly string[],
): Checked['plain'] {
  const contents = secrets.map(({ data }) =>
    decodeText(Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0))),
  );
  const isPlain = (text: string): boolean =>
    contents.every((secret) => secret === '' || !(secret.includes(text) || text.includes(secret.trim())));
  const variables = Object.keys(project.variables).filter((name) => isPlain(project.variables[name] ?? ''));
  const used = new Set([...read].map((path) => attachmentFor(project.attachments, path)));
  // A file of variables, or an included file, may hold a part of a secret, or an encoding of it.
  const mayHoldPart = (file: string): boolean =>
    secrets.length > 0 && (file === ENV_FILE || /\.ya?ml$/.test(file));
  // Bound files travel as secrets.
  const sent = new Set(binds.flatMap((path) => attachmentsIn(project.attachments, path)));
  const files = project.attachments
    .filter((one) => (used.has(one) || one.file === ENV_FILE) && !mayHoldPart(one.file) && !sent.has(one))
    .filter(({ content }) => isPlain(decodeText(content)));
  return { variables, files: files.map(({ file }) => file) };
}
