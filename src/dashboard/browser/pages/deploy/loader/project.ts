/** Loads the files of the editor with the loaders of `stack deploy`, and reports what else they ask for. */
import { SwarmdError } from '../../../../../base/errors.ts';
import { LEVEL_0_3 } from '../../../../../base/feature-level.ts';
import { ok, refuse } from '../../../../../base/result.ts';
import { decodeText } from '../../../../../base/text-file.ts';
import { toDefinition } from '../../../../../stacks/compose/definition.ts';
import { type LoadStackInput, loadStack, type StackPlan } from '../../../../../stacks/compose/load-stack.ts';
import { withVariableFiles } from '../../../../../stacks/compose/variables.ts';
import type { StackWarning } from '../../../../../stacks/compose/yaml/reader.ts';
import { type Format, readManifests } from '../../../../../stacks/formats/detect.ts';
import { givenManifests } from '../../../../../stacks/formats/kubernetes/given.ts';
import type { Neighbours } from '../../../../../stacks/formats/kubernetes/objects.ts';
import { loadManifests, requireStackName } from '../../../../../stacks/formats/load.ts';
import type { ClusterFacts } from '../../../../../stacks/formats/stack-builder.ts';
import type { StackDefinition } from '../../../../../model/stack/definition.ts';
import type { StackManifests } from '../../../../../model/stack/manifests.ts';
import { attachmentFor, ENV_FILE, NOT_KEPT, type Project } from '../editor/draft.ts';
import { type Problem, problemOf, problemsIn } from './problems.ts';

/** Stands for the files' directory, so that paths which depend on it can be found. */
const DIRECTORY = '/swarmd-editor-has-no-directory';
const HOME = `${DIRECTORY}/~`;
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
  readonly hasProfiles: boolean;
  /** The variables and attachments that have no part in a secret. Null if the files have errors. */
  readonly plain: { readonly variables: readonly string[]; readonly files: readonly string[] } | null;
}

export interface LoadedProject {
  readonly checked: Checked;
  readonly definition: StackDefinition | null;
  /** Set if the managers translate the files, with the objects that the stack has. The definition is then not theirs. */
  readonly manifests?: StackManifests;
}

export function loadProject({ project, facts }: LoadRequest): LoadedProject {
  const asked = { variables: new Set<string>(), files: new Set<string>() };
  const problems = omittedSecrets(project);
  let format: Checked['format'] = 'compose';
  let plan: StackPlan | null = null;
  let given: StackManifests | undefined;
  try {
    const manifests = readManifests(project.sources);
    if (manifests === null) {
      const input = inputOf(project, asked);
      problems.push(...(input.notes ?? []).flatMap((note) => problemsIn(note, 'warning')));
      plan = loadStack(input);
    } else {
      format = manifests.format;
      if (format === 'kubernetes' && facts !== undefined && (facts.level ?? 0) >= LEVEL_0_3)
        given = givenManifests(manifests.documents, project.sources);
      const cluster = facts && { ...facts, ...(given && { neighbours: NO_NEIGHBOURS }) };
      plan = loadManifests(manifests, requireStackName(project.name || UNNAMED), cluster);
    }
    problems.push(...localDependencies(plan), ...plan.warnings.map(problemOf));
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const unset = (error.details['unset'] ?? []) as readonly StackWarning[];
    problems.push(...problemsIn(error.message, 'error'), ...unset.map(problemOf));
  }
  const valid = problems.some(({ level }) => level === 'error') ? null : plan;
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
    hasProfiles: project.profiles !== '' || (plan?.disabledServices.length ?? 0) > 0,
    plain: valid === null ? null : plainInputs(project, valid, asked.files),
  };
  return {
    checked,
    definition: valid === null ? null : toDefinition(valid),
    ...(given && { manifests: given }),
  };
}

function relative(text: string): string {
  return text.replaceAll(`${DIRECTORY}/`, '');
}

function inputOf(project: Project, asked: Record<'variables' | 'files', Set<string>>): LoadStackInput {
  const { sources, name, profiles, variables, attachments } = project;
  const formerEnvironment = (variable: string): string | undefined =>
    Object.hasOwn(variables, variable) ? variables[variable] : undefined;
  const environment = (variable: string): string | undefined => {
    asked.variables.add(variable);
    return formerEnvironment(variable);
  };
  const envFiles = attachments.filter(({ file }) => file === ENV_FILE);
  const read = withVariableFiles({ environment, formerEnvironment }, envFiles);
  if (!read.ok) throw new SwarmdError('COMPOSE', read.reason);
  return {
    sources,
    stack: name === '' ? null : name,
    fallbackName: UNNAMED,
    profiles: profiles.split(/[\s,]+/).filter(Boolean),
    ...read.value,
    readFile(absolute) {
      const path = relative(absolute);
      asked.files.add(path);
      const found = attachmentFor(attachments, path);
      return found === undefined ? refuse(`no such file: ${path}; add it under Files`) : ok(found.content);
    },
    directory: DIRECTORY,
    home: HOME,
  };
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

/** What only a command on the machine that has the files can do. */
function localDependencies({ builds, relativeBinds, services, declaredAt }: StackPlan): Problem[] {
  const advice =
    'a browser has no directory to share with the nodes; use an absolute path, a volume or a config';
  const bound = new Set(relativeBinds.map(({ service }) => service));
  const places = [
    ...relativeBinds.map(({ origin }) => origin),
    ...services
      .filter((spec) => !bound.has(spec.name) && JSON.stringify(spec).includes(DIRECTORY))
      .map(({ name }) => declaredAt.services.get(name) ?? name),
  ];
  return [
    ...builds.map(({ file, line, key, hasImage }): Problem => {
      const what = hasImage
        ? 'the service runs the image that it names'
        : 'name an `image`, or use "swarmd stack deploy --build"';
      const message = `services.${key}.build: the dashboard builds nothing; ${what}`;
      return { level: hasImage ? 'warning' : 'error', file, line, message };
    }),
    ...places.flatMap((place) => problemsIn(`${place}: a path is relative, and ${advice}`, 'error')),
  ];
}

function plainInputs(project: Project, { secrets }: StackPlan, read: ReadonlySet<string>): Checked['plain'] {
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
  const files = project.attachments
    .filter((one) => (used.has(one) || one.file === ENV_FILE) && !mayHoldPart(one.file))
    .filter(({ content }) => isPlain(decodeText(content)));
  return { variables, files: files.map(({ file }) => file) };
}
