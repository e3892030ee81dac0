/**
 * Loads the stack files of a commit. It runs in a child process of the leader, as the hidden command `load-commit`.
 * Invariant: the result depends only on the commit and the source's spec, never on a file or a variable of the host.
 */
import { dirname, join } from 'node:path/posix';
import { SwarmdError } from '../../base/errors.ts';
import { LEVEL_0_3, SUPPORTED_FEATURE_LEVEL } from '../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { decodeText } from '../../base/text-file.ts';
import { toDefinition } from '../../stacks/compose/definition.ts';
import type { ReadFile, ReadMode } from '../../stacks/compose/load-context.ts';
import { type LoadStackInput, loadStack, type StackPlan } from '../../stacks/compose/load-stack.ts';
import { DEFAULT_FILES } from '../../model/stack/file-names.ts';
import { withVariableFiles } from '../../stacks/compose/variables.ts';
import { readManifests } from '../../stacks/formats/detect.ts';
import { givenManifests } from '../../stacks/formats/kubernetes/given.ts';
import { loadManifests } from '../../stacks/formats/load.ts';
import type { LoadedFiles, LoadedManifests } from '../../manager/calls/repositories.ts';
import type { SourceSpec } from '../../model/follow/source.ts';
import { containersOf } from '../../model/pod.ts';
import { isVirtualPath, ROOT } from './commit-files.ts';

export interface LoadRequest {
  readonly stack: string;
  readonly commit: string;
  readonly isProject?: boolean;
  readonly level?: number;
  readonly spec: Pick<SourceSpec, 'composeFiles' | 'envFiles' | 'profiles' | 'strict'>;
}

/** Errors and warnings are stored in the cluster's state. */
const LINES_MAX = 20;
const LINE_LENGTH_MAX = 500;

/** The stack that the files describe, or their errors, one to a line. */
export function loadCommit(
  request: LoadRequest,
  readFile: ReadFile,
  readMode?: ReadMode,
): Result<LoadedFiles | LoadedManifests> {
  const { stack, level = SUPPORTED_FEATURE_LEVEL } = request;
  try {
    const input = { ...inputOf(request, readFile), readMode };
    const manifests = readManifests(input.sources);
    if (manifests?.format === 'kubernetes' && level >= LEVEL_0_3)
      return ok({
        definition: null,
        manifests: givenManifests(manifests.documents, input.sources),
        warnings: [],
      });
    const plan = manifests === null ? loadStack(input) : loadManifests(manifests, stack, undefined, level);
    const linesOf = (isOfUpgrade: boolean): string[] =>
      plan.warnings
        .filter(
          ({ isNotApplicable, isTransitional = false }) => !isNotApplicable && isTransitional === isOfUpgrade,
        )
        .map(({ file, line, key, message }) => `${file}:${line}: ${key}: ${message}`);
    const ofFiles = [...(input.notes ?? []), ...linesOf(false)];
    const warnings = [...ofFiles, ...linesOf(true)];
    const problems = [
      ...localDependencies(plan),
      ...(request.spec.strict ? ofFiles.map((text) => `${text} (refused by --strict)`) : []),
    ];
    if (problems.length > 0) return refuse(shortened(problems).join('\n'));
    const definition = toDefinition(plan);
    const origins = Object.entries(definition.origins ?? {}).map(
      ([key, origin]) => [key, withoutRoot(origin)] as const,
    );
    return ok({
      definition: {
        ...definition,
        origins: Object.fromEntries(origins),
        formerValues: (definition.formerValues ?? []).map(inRepository),
        formerPayloads: (definition.formerPayloads ?? []).map(inRepository),
      },
      warnings: shortened(warnings),
    });
  } catch (error) {
    if (error instanceof SwarmdError) return refuse(shortened(error.message.split('\n')).join('\n'));
    throw error;
  }
}

function inputOf({ stack, spec, isProject = false }: LoadRequest, readFile: ReadFile): LoadStackInput {
  const read = (file: string): Uint8Array => {
    const content = readFile(join(ROOT, file));
    if (content.ok) return content.value;
    throw new SwarmdError('COMPOSE', content.reason);
  };
  const files = spec.composeFiles.length > 0 ? spec.composeFiles : [defaultFile(readFile)];
  const none = { environment: () => undefined, formerEnvironment: () => undefined };
  const variables = withVariableFiles(
    none,
    spec.envFiles.map((file) => ({ file, content: read(file) })),
  );
  if (!variables.ok) throw new SwarmdError('COMPOSE', variables.reason);
  return {
    sources: files.map((file) => ({ file, text: decodeText(read(file)) })),
    stack,
    isProject,
    profiles: spec.profiles,
    ...variables.value,
    readFile,
    directory: dirname(join(ROOT, files[0] ?? '')),
    home: undefined,
  };
}

function defaultFile(readFile: ReadFile): string {
  const reads = DEFAULT_FILES.map((file) => ({ file, content: readFile(join(ROOT, file)) }));
  const found = reads.find(({ content }) => content.ok || !content.reason.startsWith('no such file'));
  if (found !== undefined) return found.file;
  throw new SwarmdError(
    'COMPOSE',
    `the repository's root has none of ${DEFAULT_FILES.join(', ')}; name the compose file with -c`,
  );
}

/** What would need the repository's files on a node. */
function localDependencies({ relativeBinds, builds, services }: StackPlan): string[] {
  const noFiles = "the nodes do not have the repository's files";
  const hasRelativePath = ({ task }: StackPlan['services'][number]): boolean =>
    containersOf(task).some(({ dir = '', artifacts = [] }) =>
      [dir, ...artifacts.map(({ source }) => source)].some(isVirtualPath),
    );
  return [
    ...relativeBinds.map(
      ({ origin }) =>
        `${origin}: a followed stack cannot bind a relative path, because ${noFiles}; use a config, a volume or an absolute path`,
    ),
    ...builds
      .filter(({ hasImage }) => !hasImage)
      .map(
        ({ file, line, key }) =>
          `${file}:${line}: services.${key}.build: a followed stack builds nothing; push the image to a registry and name it in \`image\``,
      ),
    ...services
      .filter(hasRelativePath)
      .map(
        ({ name }) =>
          `service ${name}: working_dir and x-artifacts cannot be relative paths, because ${noFiles}`,
      ),
  ];
}

function withoutRoot(text: string): string {
  return text.replaceAll(`${ROOT}/`, '');
}

function inRepository<T extends { readonly origin: string }>(item: T): T {
  return { ...item, origin: withoutRoot(item.origin) };
}

function shortened(lines: readonly string[]): string[] {
  const shown = lines.slice(0, LINES_MAX).map((line) => withoutRoot(line).slice(0, LINE_LENGTH_MAX));
  return lines.length > LINES_MAX ? [...shown, `and ${lines.length - LINES_MAX} more`] : shown;
}
