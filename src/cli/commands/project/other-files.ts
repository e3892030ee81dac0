/** Several compose files may share a project. Finds the services that a `down` with only some of the files leaves alone. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { hasCode } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { fileOfPlace } from '../../../model/stack/definition.ts';
import { DEFAULT_FILES } from '../../../model/stack/file-names.ts';
import { originOf } from '../../../model/stack/one-off.ts';
import { OVERRIDE_FILES, type Project, type ProjectFlags } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { withoutLinks } from '../../checkout-marks.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { findStack } from '../stack/guard.ts';
import { declaredNames } from './declared.ts';

interface Given {
  readonly stack: string;
  readonly flags: ProjectFlags;
  /** Null if the files cannot be read. */
  readonly project: Project | null;
  /** Null if they do not load. */
  readonly plan: StackPlan | null;
}

/**
 * The deployed services that belong to other files than those that the command names, or that may do so. None if it
 * names no files.
 *
 * A service that the files lack has merely left them if the stack records that it came from one of them, and it has not
 * moved to a default file since. The last `up` alone cannot tell: after `up` and `up -f tools.yaml`, it names only tools.yaml.
 */
export async function ofOtherFiles(cli: CliEnv, api: ApiConnection, given: Given): Promise<ServiceView[]> {
  const { stack, project, plan } = given;
  const files = namedFiles(cli, given);
  if (files.length === 0) return [];
  const sources = project?.input.sources ?? [];
  const declared = plan
    ? declaredNames(plan)
    : await namesIn(
        stack,
        sources.map(({ text }) => text),
      );
  const ownerOf = ({ spec }: ServiceView): string => originOf(spec) ?? spec.name;
  const lacking = (await api.call('service.list', { stack })).filter(
    (one) => !one.pendingDelete && !declared.includes(ownerOf(one)),
  );
  if (lacking.length === 0 || !(await clusterSupports(api, 'stacks'))) return lacking;

  // The stack names a file as `up` was given it, and `up` may have run here or in the project's directory.
  const directory = project?.input.directory ?? cli.cwd;
  const pathOf = (file: string): string =>
    withoutLinks(
      [cli.cwd, directory].map((one) => resolve(one, file)).find(existsSync) ?? resolve(cli.cwd, file),
    );
  const included = Array.from(plan?.declaredAt.services.values() ?? [], fileOfPlace);
  const named = new Set([...files, ...sources.map(({ file }) => file), ...included].map(pathOf));
  const defaults = [cli.cwd, directory]
    .flatMap(defaultFilesFrom)
    .filter((path) => !named.has(withoutLinks(path)));
  const moved = await namesIn(stack, defaults.map(textOf));
  const { serviceFiles = {} } = (await findStack(api, stack)) ?? {};
  return lacking.filter((one) => {
    const file = serviceFiles[ownerOf(one)];
    return file === undefined || !named.has(pathOf(file)) || moved.includes(ownerOf(one));
  });
}

/** A COMPOSE_FILE in `.env` names nothing, because it sets the project's default files. */
function namedFiles({ env }: CliEnv, { flags, project }: Given): readonly string[] {
  if (flags.file.length > 0) return flags.file.map((file) => (file === '-' ? 'stdin' : file));
  const listed =
    env['COMPOSE_FILE'] || (flags.envFile.length > 0 && project?.input.environment('COMPOSE_FILE'));
  if (!listed) return [];
  return project?.files.composeFile ?? listed.split(env['COMPOSE_PATH_SEPARATOR'] || ':');
}

/** Also those above, because `compose.yaml` and `tools/compose.yaml` may be recorded under the same name. */
function defaultFilesFrom(directory: string): string[] {
  const here = [DEFAULT_FILES, OVERRIDE_FILES].flatMap(
    (names) => names.map((name) => join(directory, name)).find(existsSync) ?? [],
  );
  return directory === dirname(directory) ? here : [...here, ...defaultFilesFrom(dirname(directory))];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** The services of files that need not load: they may lack their variables, or only amend another file. */
async function namesIn(stack: string, texts: readonly string[]): Promise<string[]> {
  const { parseYamlDocuments } = await import('../../../stacks/compose/yaml/tree.ts');
  return texts.flatMap((text) => {
    try {
      return parseYamlDocuments('', text).flatMap((root) => {
        const services = root.kind === 'mapping' ? root.entries.get('services')?.value : undefined;
        return services?.kind === 'mapping'
          ? Array.from(services.entries.keys(), (key) => `${stack}_${key}`)
          : [];
      });
    } catch (error) {
      if (hasCode(error, 'COMPOSE')) return [];
      throw error;
    }
  });
}
