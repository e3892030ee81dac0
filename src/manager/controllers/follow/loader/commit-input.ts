/** Finds the compose files and the variables of a commit. */
import { dirname, join } from 'node:path/posix';
import { SwarmdError } from '../../../../base/errors.ts';
import { decodeText } from '../../../../base/text-file.ts';
import { repositoryName } from '../../../../model/follow/git-names.ts';
import { COMMIT_VARIABLE } from '../../../../model/follow/source.ts';
import { DEFAULT_FILES } from '../../../../model/stack/file-names.ts';
import { type Project, readProject } from '../../../../projects/find.ts';
import type { Workspace } from '../../../../projects/ports.ts';
import { withKeptVariables } from '../../../../projects/values.ts';
import type { ReadFile } from '../../../../stacks/compose/load-context.ts';
import type { LoadStackInput } from '../../../../stacks/compose/load-stack.ts';
import type { Lookup } from '../../../../stacks/compose/substitute.ts';
import { withVariableFiles } from '../../../../stacks/compose/variables.ts';
import { type CommitFiles, ROOT } from '../git/commit-files.ts';
import type { LoadRequest } from './load-request.ts';

/** `up --follow` reads them as `up` does in the root of a clone. */
export async function readCommit(
  request: LoadRequest,
  workspace: Workspace & { readonly files: CommitFiles },
): Promise<Project> {
  const { stack, spec, values } = request;
  const { files } = workspace;
  const readFile: ReadFile = (path) => files.readFile(path);
  if (spec.project === undefined)
    return {
      input: { ...namedInput(request, readFile), readMode: (path) => files.readMode(path) },
      files: { composeFile: spec.composeFiles },
    };
  const { input, files: found } = await readProject(workspace, {
    ...(stack !== '' && { projectName: stack }),
    file: spec.composeFiles,
    envFile: spec.envFiles,
    profile: spec.profiles,
    traefikLabels: spec.project.traefikLabels,
  });
  const named = { ...input, ...(input.directory === ROOT && { fallbackName: repositoryName(spec.url) }) };
  return { input: withKeptVariables({ ...named, readFile }, values?.variables ?? {}), files: found };
}

/** `stack deploy --follow` reads no `.env` and no override file by itself, even for a project. */
function namedInput(
  { stack, spec, commit, isProject = false }: LoadRequest,
  readFile: ReadFile,
): LoadStackInput {
  const read = (file: string): Uint8Array => {
    const content = readFile(join(ROOT, file));
    if (content.ok) return content.value;
    throw new SwarmdError('COMPOSE', content.reason);
  };
  const files = spec.composeFiles.length > 0 ? spec.composeFiles : [defaultFile(readFile)];
  const environment: Lookup = (name) => (name === COMMIT_VARIABLE ? commit : undefined);
  const variables = withVariableFiles(
    { environment, formerEnvironment: environment },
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
  const found = reads.find(({ content }) => !('missingFile' in content));
  if (found !== undefined) return found.file;
  throw new SwarmdError(
    'COMPOSE',
    `the repository's root has none of ${DEFAULT_FILES.join(', ')}; name the compose file with -c`,
  );
}
